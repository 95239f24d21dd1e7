// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the serving certificate of an HTTPS server. It is either self-signed or reloaded every second from a
 * directory such as a mounted Secret.
 */
import { readFileSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import type { Clock, Timer } from '../../lib/clock.ts'
import { Fault, reasonOf } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import type { ListenFault } from './listen.ts'

/** A TLS certificate and its private key, both PEM-encoded. */
export type Certificate = Readonly<{ cert: string; key: string }>

const LOOK_MS = 1000
const YEAR_MS = 365 * 24 * 3600 * 1000
const HOUR_MS = 3600 * 1000

/**
 * Creates a self-signed certificate for /metrics, used if none is configured. As with MetalLB, Prometheus is configured
 * not to verify it. It is valid for ten years, longer than any process runs, and is backdated by an hour to tolerate
 * clock skew.
 */
export async function makeSelfSigned(clock: Clock): Promise<Certificate> {
  const { makeCertificate } = await import('../../lib/certificate.ts')
  const nowMs = clock.wallMs()
  const validity = { notBeforeMs: nowMs - HOUR_MS, notAfterMs: nowMs + 10 * YEAR_MS }
  return await makeCertificate({ commonName: hostname(), dnsNames: [hostname(), 'localhost'] }, validity)
}

/**
 * Reads tls.crt and tls.key from a directory. Returns null if they equal `previous`. Throws an OperationalError with
 * code `badCertificate` if they cannot be used.
 */
function readCertificate(directory: string, known: Certificate | null): Certificate | null {
  try {
    const [cert = '', key = ''] = ['tls.crt', 'tls.key'].map((name) => readFileSync(join(directory, name), 'utf8'))
    if (cert === known?.cert && key === known.key) return null
    createSecureContext({ cert, key })
    return { cert, key }
  } catch (error) {
    const message = `the certificate in ${directory} cannot be used: ${reasonOf(error)}`
    throw new Fault<ListenFault>({ code: 'badCertificate' }, message, error)
  }
}

type Following = Readonly<{
  directory: string
  clock: Clock
  log: Log
  /** Called with the first usable certificate and with each new one. */
  onChange(certificate: Certificate): void
  /** Called with the error if there is no usable certificate at startup, and with null once there is one. */
  onState(missing: string | null): void
}>

/**
 * Loads the certificate from a directory immediately and then polls it for changes. Nothing can be served until the
 * first usable certificate is loaded. After that, an unusable certificate is logged and the previous one stays in use.
 */
export function followCertificate({ directory, clock, log, onChange, onState }: Following): { close(): void } {
  let timer: Timer | undefined
  let current: Certificate | null = null
  let said = ''
  const complain = (why: string) => {
    if (why === said) return
    said = why
    if (current) return log.warn(`${why}; the one before stays in use`, { file: directory })
    log.error(`${why}; nothing is served with it until this is repaired`, { event: 'unusableFile', file: directory })
    onState(why)
  }
  const look = () => {
    timer = clock.after(LOOK_MS, look)
    try {
      const certificate = readCertificate(directory, current)
      if (certificate) {
        onChange(certificate)
        if (current || said) log.info('certificate changed', { event: 'certificateRenewed', file: directory })
        if (!current) onState(null)
        current = certificate
      }
      said = ''
    } catch (error) {
      complain(reasonOf(error))
    }
  }
  look()
  return { close: () => timer?.cancel() }
}
