// SPDX-License-Identifier: Apache-2.0
/** Runs the admission and conversion webhooks of one replica: the HTTPS server, its certificate and its readiness. */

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

/** Port of the webhook server, to which the webhook Service in the manifests forwards. */
export const WEBHOOK_PORT = 9443
const CONDITION = 'webhooks'

export type WebhooksOptions = Readonly<{
  api: KubeApi
  log: Log
  clock: Clock
  /** Returns a random number in [0, 1), used for jitter. */
  random(): number
  /** The namespace in which MetalLB is installed. */
  namespace: string
  /**
   * Source of the serving certificate: either a self-managed one in a Secret (--webhook-secret) for the webhook Service
   * (--cert-service-name), or an external one in a directory (--disable-cert-rotation, --cert-dir), whose owner also
   * injects its CA.
   */
  certificate: Readonly<{ secretName: string; serviceName: string }> | Readonly<{ directory: string }>
  tls: TlsSettings
  /** Port to listen on; 0 selects any free port. */
  port: number
  /** Address to listen on; defaults to all addresses. */
  host?: string
  /** The readiness check to which the condition `webhooks` is added. */
  readiness: Readiness
  /** Returns warnings about what running Services would lose through a change. */
  losses: (change: ObjectChange) => readonly string[]
  /** Returns the admission decision for an AddressReservation. */
  reservation?: (object: KubeObject) => AdmissionVerdict
  /** Returns the addresses and networks that no pool should contain. */
  occupied?: () => Promise<Occupied>
}>

export interface Webhooks {
  readonly port: number
  /** Returns whether the webhooks are serving a certificate that the API server trusts. */
  ready(): boolean
  /**
   * Returns the expiry of the serving certificate in milliseconds since the Unix epoch, or null while there is none.
   */
  expiresAtMs(): number | null
  /** Stops accepting webhook calls and waits for those in progress. */
  close(): Promise<void>
}

/**
 * Starts the webhook server and resolves when its port is open. It becomes ready later, because setting up the
 * certificate needs the API server. Throws OperationalError if the port is in use.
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
      // Client errors are logged at debug level, because any client can send an invalid request.
      const say = status < 500 ? log.debug : log.warn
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
