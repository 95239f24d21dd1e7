// SPDX-License-Identifier: Apache-2.0
/**
 * Rotates the webhook certificate. It is stored in a Secret that all replicas read, served by the webhook server, and
 * its CA is injected into the webhook configuration and the BGPPeer CRD together with the secret URL path. A reconcile
 * runs after every change to one of these three objects and every 12 hours, and performs the missing steps in this
 * order:
 *
 *   Secret ──expires soon──► create and write a certificate   (the first replica wins by resourceVersion)
 *     └──usable──► caBundle of the webhooks or the CRD differs──► patch it
 *          └──► serve the certificate
 */
import { hasCode, type KubeApi, MERGE_PATCH, STRATEGIC_PATCH } from '../../../kube/api.ts'
import { CUSTOM_RESOURCE_DEFINITIONS, pathOf, SECRETS } from '../../../kube/resource.ts'
import { type KubeSource, openSource } from '../../../kube/source.ts'
import { Versions } from '../../../kube/versions.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { KubeObject, ObjectEvent } from '../../../lib/object.ts'
import { WorkQueue } from '../../../lib/workqueue.ts'
import { FaultLog } from '../../daemon/fault-log.ts'
import {
  BACKDATED_MS,
  bundleOf,
  isDue,
  SECRET_KEYS,
  type StoredCertificate,
  type Usable,
  usableOf,
} from './certificate-state.ts'
import { CONFIGURATION_NAME, CRD_NAME, injectionOf, secretPathIn, trusts, WEBHOOK_CONFIGURATIONS } from './injection.ts'

const LOOK_MS = 12 * 3_600_000
/** The only key in the work queue. */
const CERTIFICATE = 'the webhooks'
/** The same field manager as MetalLB's, so that this controller owns the fields that MetalLB wrote. */
const FIELD_MANAGER = 'MetalLB'
const EMPTY: StoredCertificate = { 'ca.crt': '', 'ca.key': '', 'tls.crt': '', 'tls.key': '' }

const DAY_MS = 86_400_000
/** Validity of a new certificate, the same as that of MetalLB's CA. */
const VALID_MS = 3650 * DAY_MS

export type CertificatesOptions = Readonly<{
  api: KubeApi
  clock: Clock
  random(): number
  log: Log
  namespace: string
  /**
   * Name of the certificate Secret, or '' if the certificate is managed externally and only the secret path is
   * maintained.
   */
  secretName: string
  /** The hostname that the API server calls: SERVICE.NAMESPACE.svc. */
  host: string
  /** Called with the certificate and key to serve from now on. */
  onIdentity(identity: Usable['identity']): void
  /** Called with null when the API server trusts the certificate, and otherwise with the reason why it does not. */
  onState(missing: string | null): void
  /** Called with the secret URL path that only API servers and administrators know, or null while there is none. */
  onSecretPath(path: string | null): void
}>

/** Creates and renews the webhook serving certificate and injects its CA bundle. */
export class Certificates {
  readonly #options: CertificatesOptions
  readonly #source: KubeSource
  /** The three watched objects, keyed by kind. An absent entry means that the object does not exist. */
  readonly #objects = new Map<string, KubeObject>()
  /**
   * Labels and annotations of the deleted Secret, restored when it is recreated. Helm refuses to install a release over
   * an object that lacks them.
   */
  #marks: Pick<KubeObject['metadata'], 'labels' | 'annotations'> = { labels: {}, annotations: {} }
  #usable: Usable | null = null
  readonly #queue: WorkQueue
  #timer: Timer | null = null

  constructor(options: CertificatesOptions) {
    const { api, clock, random, log, namespace, secretName } = options
    this.#options = options
    const faults = new FaultLog(log, 'the certificate of the webhooks cannot be kept now')
    this.#queue = new WorkQueue({
      name: 'looking after the certificate',
      workers: 1,
      work: () => this.#look(),
      onFault: (_, fault) => {
        faults.say(fault)
        // A certificate that is already served and trusted stays in use.
        options.onState(this.#missing() === null ? null : fault.message)
      },
      clock,
      random,
    })
    this.#source = openSource({
      api,
      clock,
      random,
      log,
      versions: new Versions(),
      wanted: [
        ...(secretName === '' ? [] : [{ resource: SECRETS, namespace, fieldSelector: named(secretName) }]),
        { resource: WEBHOOK_CONFIGURATIONS, fieldSelector: named(CONFIGURATION_NAME) },
        { resource: CUSTOM_RESOURCE_DEFINITIONS, fieldSelector: named(CRD_NAME) },
      ],
    })
  }

  /**
   * Starts watching and schedules the first reconcile. Resolves once the three objects are listed, however long the API
   * server is unavailable.
   */
  async start(): Promise<void> {
    await this.#source.start({ onEvents: (events) => this.#take(events), onProblems: () => undefined })
    this.#queue.add(CERTIFICATE)
  }

  async stop(): Promise<void> {
    this.#queue.close()
    this.#timer?.cancel()
    await this.#source.stop()
  }

  #take(events: readonly ObjectEvent[]): void {
    for (const { type, object } of events) {
      if (type === 'deleted') {
        const { labels, annotations } = this.#objects.get(object.kind)?.metadata ?? this.#marks
        if (object.kind === SECRETS.kind) this.#marks = { labels, annotations }
        this.#objects.delete(object.kind)
      } else this.#objects.set(object.kind, slim(object))
    }
    this.#options.onSecretPath(secretPathIn(this.#objects.get(WEBHOOK_CONFIGURATIONS.kind)))
    this.#queue.add(CERTIFICATE)
  }

  async #look(): Promise<void> {
    const { clock, onState, secretName } = this.#options
    this.#timer?.cancel()
    this.#timer = clock.after(LOOK_MS, () => this.#queue.add(CERTIFICATE))
    try {
      if (secretName !== '') await this.#refreshSecret()
      // Inject the CA first, so that API servers trust the certificate before it is served.
      await this.#inject().finally(() => this.#show())
      onState(this.#missing())
    } catch (thrown) {
      // Another replica won the race. The watch will deliver its result.
      if (!hasCode(thrown, 'conflict', 'alreadyExists')) throw thrown
    }
  }

  async #refreshSecret(): Promise<void> {
    const { host, clock, log, namespace, secretName } = this.#options
    const at = { nowMs: clock.wallMs(), host }
    const before = this.#objects.get(SECRETS.kind)
    const stored = this.#stored()
    if (!isDue(stored, at)) return
    await this.#write(before, await renew(stored, at))
    log.info('the webhooks have a new certificate', {
      event: 'certificateRenewed',
      object: `Secret/${namespace}/${secretName}`,
    })
  }

  /**
   * Writes the certificate to the Secret. `before` is the Secret from which `stored` was derived, and supplies the
   * resourceVersion precondition. Throws KubeError with code `conflict` or `alreadyExists` if another writer came
   * first.
   */
  async #write(before: KubeObject | undefined, stored: StoredCertificate): Promise<void> {
    const { api, namespace, secretName } = this.#options
    const data = Object.fromEntries(SECRET_KEYS.map((key) => [key, Buffer.from(stored[key]).toString('base64')]))
    const place = { namespace, name: secretName }
    const fresh = { apiVersion: 'v1', kind: 'Secret', type: 'Opaque', metadata: { ...place, ...this.#marks }, data }
    const patch = { metadata: { resourceVersion: before?.metadata.resourceVersion }, data }
    const query = { fieldManager: FIELD_MANAGER }
    await api.request(
      before
        ? { method: 'PATCH', path: pathOf(SECRETS, place), query, body: patch, contentType: MERGE_PATCH }
        : { method: 'POST', path: pathOf(SECRETS, { namespace }), query, body: fresh },
    )
    // The watch delivers the same content with the resourceVersion that the next write needs. Keep that version if it
    // has already arrived.
    if (this.#objects.get(SECRETS.kind) !== before) return
    this.#objects.set(SECRETS.kind, {
      ...fresh,
      metadata: { ...this.#marks, ...before?.metadata, ...place },
    })
  }

  #show(): void {
    const { host, clock, onIdentity } = this.#options
    const usable = usableOf(this.#stored(), { nowMs: clock.wallMs(), host })
    if (usable && usable.identity.cert !== this.#usable?.identity.cert) onIdentity(usable.identity)
    this.#usable = usable ?? this.#usable
  }

  async #inject(): Promise<void> {
    const { api, clock, log } = this.#options
    const bundle = bundleOf(this.#stored(), clock.wallMs())
    for (const resource of [WEBHOOK_CONFIGURATIONS, CUSTOM_RESOURCE_DEFINITIONS]) {
      const object = this.#objects.get(resource.kind)
      const patch = object ? injectionOf(object, bundle) : null
      if (!object || patch === null) continue
      const { name } = object.metadata
      const path = pathOf(resource, { name })
      const query = { fieldManager: FIELD_MANAGER }
      await api.request({ method: 'PATCH', path, query, body: patch, contentType: STRATEGIC_PATCH })
      log.debug?.('the API server knows the authority of the webhooks', { object: `${resource.kind}/${name}` })
    }
  }

  #missing(): string | null {
    const usable = this.#usable
    if (usable === null) return 'there is no certificate yet'
    for (const { kind } of [WEBHOOK_CONFIGURATIONS, CUSTOM_RESOURCE_DEFINITIONS]) {
      const object = this.#objects.get(kind)
      if (object && !trusts(object, usable.issuer)) return `${kind} ${object.metadata.name} lacks the authority`
    }
    return null
  }

  #stored(): StoredCertificate {
    const secret = this.#objects.get(SECRETS.kind)
    const data: unknown = secret?.data
    if (typeof data !== 'object' || data === null) return EMPTY
    const entries = SECRET_KEYS.map((key): [string, string] => {
      const value: unknown = Object.hasOwn(data, key) ? Reflect.get(data, key) : ''
      return [key, typeof value === 'string' ? Buffer.from(value, 'base64').toString() : '']
    })
    return { ...EMPTY, ...Object.fromEntries(entries) }
  }
}

/**
 * Creates a self-signed webhook certificate for `host` and returns the new Secret content, whose CA bundle keeps the
 * previous valid CAs.
 */
export async function renew(
  stored: StoredCertificate,
  { nowMs, host }: { nowMs: number; host: string },
): Promise<StoredCertificate> {
  // Imported lazily, because a certificate is created only about once in ten years.
  const { makeCertificate } = await import('../../../lib/certificate.ts')
  const validity = { notBeforeMs: nowMs - BACKDATED_MS, notAfterMs: nowMs + VALID_MS }
  const { cert, key } = await makeCertificate(
    { commonName: 'cert', dnsNames: [host, `${host}.cluster.local`] },
    validity,
  )
  return { 'ca.crt': cert + bundleOf(stored, nowMs), 'ca.key': key, 'tls.crt': cert, 'tls.key': key }
}

const named = (name: string) => `metadata.name=${name}`

/** Reduces a CRD's spec to its conversion settings. Most of a CRD is its schema, which is not needed here. */
function slim(object: KubeObject): KubeObject {
  const { spec } = object
  if (object.kind !== CUSTOM_RESOURCE_DEFINITIONS.kind || typeof spec !== 'object' || spec === null) return object
  return { ...object, spec: 'conversion' in spec ? { conversion: spec.conversion } : {} }
}
