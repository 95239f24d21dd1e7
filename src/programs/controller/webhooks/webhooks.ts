// SPDX-License-Identifier: Apache-2.0
/** Admission and conversion for one replica: the server, its certificate, and their readiness. */

import { X509Certificate } from 'node:crypto'
import type { Occupied } from '../../../advice/warnings/overlaps.ts'
import { AdmissionServer } from '../../../kube/admission.ts'
import type { AdmissionVerdict } from '../../../kube/admission-review.ts'
import type { KubeApi } from '../../../kube/api.ts'
import type { Clock } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { supervise } from '../../../lib/supervise.ts'
import { holdBackRushes } from '../../../os/rush.ts'
import { followCertificate } from '../../listeners/certificate.ts'
import type { Readiness } from '../../listeners/readiness.ts'
import type { TlsSettings } from '../../listeners/tls-settings.ts'
import type { Usable } from './certificate-state.ts'
import { Certificates } from './certificates.ts'
import type { ObjectChange } from './losses.ts'
import { routeOf } from './routes.ts'

/** The Service in the manifests forwards to port 9443. */
export const WEBHOOK_PORT = 9443
const CONDITION = 'webhooks'

export type WebhooksOptions = Readonly<{
  api: KubeApi
  log: Log
  clock: Clock
  /** Returns 0 ≤ x < 1, for jitter. */
  random(): number
  /** MetalLB's own namespace. */
  namespace: string
  /**
   * Our own certificate, in a Secret (--webhook-secret), for the Service that is called (--cert-service-name); or an
   * external one, in a directory (--disable-cert-rotation, --cert-dir), whose owner also publishes its authority.
   */
  certificate: Readonly<{ secretName: string; serviceName: string }> | Readonly<{ directory: string }>
  tls: TlsSettings
  /** 0: any free port. */
  port: number
  /** Default: all addresses. */
  host?: string
  /** Gets the condition `webhooks`. */
  readiness: Readiness
  /** Warns of what running Services lose by a change. */
  losses: (change: ObjectChange) => readonly string[]
  /** Judges an AddressReservation. */
  reservation?: (object: KubeObject) => AdmissionVerdict
  /** Finds the addresses that no pool should contain. */
  occupied?: () => Promise<Occupied>
}>

export interface Webhooks {
  readonly port: number
  /** Whether they serve with a certificate that the API server trusts. */
  ready(): boolean
  /** When the certificate that they show expires, in milliseconds since 1970; null while there is none. */
  expiresAtMs(): number | null
  /** Takes no more calls, and finishes those in progress. */
  close(): Promise<void>
}

/**
 * Starts the webhooks, and resolves when the port is open. They can be called later, when `ready` and `readiness` say
 * so, because they need the API server first. Throws Fault if the port is in use.
 */
export async function startWebhooks(options: WebhooksOptions): Promise<Webhooks> {
  const { tls, port, host, readiness, log } = options
  readiness.waitFor(CONDITION, 'there is no certificate yet')
  let secretPath: string | null = null
  const server = new AdmissionServer({
    routeOf: (path) => routeOf(path, path === secretPath, options),
    identity: null,
    tls,
    port,
    ...(host !== undefined && { host }),
    prepare: holdBackRushes,
    onFailure: ({ status, message }) => {
      const say = status < 500 ? log.debug : log.warn // anyone can send an invalid request
      say?.(`a webhook call was answered with status ${status}`, { error: message })
    },
  })
  let isReady = false
  const report = (missing: string | null) => {
    if (isReady !== (missing === null)) log.info(missing === null ? 'webhooks are ready' : 'webhooks are not ready', {})
    isReady = missing === null
    if (missing === null) readiness.met(CONDITION)
    else readiness.waitFor(CONDITION, missing)
  }
  const chosen = await server.listen()
  let expiresAtMs: number | null = null
  const onIdentity = (identity: Usable['identity']) => {
    server.useIdentity(identity)
    expiresAtMs = new X509Certificate(identity.cert).validToDate.getTime()
  }
  const onSecretPath = (path: string | null) => void (secretPath = path)
  const keeper = keepCertificate(options, { onIdentity, report, onSecretPath })
  log.debug?.(`webhooks listen on port ${chosen}`)
  const close = async () => {
    await keeper.stop()
    await server.close()
  }
  return { port: chosen, ready: () => isReady, expiresAtMs: () => expiresAtMs, close }
}

type Listeners = Readonly<{
  onIdentity(identity: Usable['identity']): void
  onSecretPath(path: string | null): void
  report(missing: string | null): void
}>

type Keeper = Readonly<{ stop(): Promise<void> }>

function keepCertificate(options: WebhooksOptions, listeners: Listeners): Keeper {
  const { certificate, namespace } = options
  const { onIdentity, onSecretPath, report } = listeners
  const isForeign = 'directory' in certificate
  const following = isForeign
    ? followCertificate({ ...options, directory: certificate.directory, onChange: onIdentity, onState: report })
    : null
  const certificates = new Certificates({
    ...options,
    secretName: isForeign ? '' : certificate.secretName,
    host: isForeign ? '' : `${certificate.serviceName}.${namespace}.svc`,
    onIdentity,
    onState: isForeign ? () => undefined : report,
    onSecretPath,
  })
  supervise('following the certificate of the webhooks', certificates.start())
  const stop = async () => {
    following?.close()
    await certificates.stop()
  }
  return { stop }
}
