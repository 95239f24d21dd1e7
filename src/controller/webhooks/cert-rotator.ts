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

import { RetryErrorLogger } from '../../daemon/retry-error-logger.ts'
import { hasKubeErrorCode, type KubeApi, STRATEGIC_MERGE_PATCH_CONTENT_TYPE } from '../../kube/api.ts'
import { CUSTOM_RESOURCE_DEFINITIONS, SECRETS } from '../../kube/api-resources.ts'
import { createInformerSet, type KubeInformerSet } from '../../kube/informer-set.ts'
import { createObject, patchObject } from '../../kube/objects.ts'
import { ResourceVersionTracker } from '../../kube/resource-versions.ts'
import type { Clock } from '../../lib/clock.ts'
import { issueCertificate } from '../../lib/issue-certificate.ts'
import type { KubeObject, ObjectWatchEvent } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { toStringMap } from '../../lib/unstructured.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import {
  BGP_PEER_CRD_NAME,
  buildCaInjectionPatch,
  hasCaInAllBundles,
  hasForeignBundle,
  parseWebhookAuthUrlPath,
  WEBHOOK_CONFIGURATION_NAME,
  WEBHOOK_CONFIGURATION_RESOURCE,
} from './ca-injection.ts'
import {
  buildCaBundle,
  CERT_BACKDATE_MS,
  CERTIFICATE_SECRET_KEYS,
  findServingCertificate,
  needsCertificateRenewal,
  type ServingCertificate,
  type StoredCertificate,
} from './certificate-secret.ts'

const RESYNC_INTERVAL_MS = 12 * 3_600_000
/**
 * A CA that has replaced ours is overwritten at most this often. MetalLB up to 0.13 has another Secret, so its controller
 * injects another CA during a revert. Each write to the CRD makes the API server end all watches of BGPPeers.
 */
const MIN_RESTORE_INTERVAL_MS = 30_000
/** The only key in the work queue. */
const QUEUE_KEY = 'the webhooks'
/** The same field manager as MetalLB's, so that this controller owns the fields that MetalLB wrote. */
const FIELD_MANAGER = 'MetalLB'
const EMPTY: StoredCertificate = { 'ca.crt': '', 'ca.key': '', 'tls.crt': '', 'tls.key': '' }

const DAY_MS = 86_400_000
/** Validity of a new certificate, the same as that of MetalLB's CA. */
const CERT_VALIDITY_MS = 3650 * DAY_MS

export type CertRotatorOptions = Readonly<{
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
  onIdentity(identity: ServingCertificate['identity']): void
  /** Called with null when the API server trusts the certificate, and otherwise with the reason why it does not. */
  onState(notReadyReason: string | null): void
  /** Called with the secret URL path that only API servers and administrators know, or null while there is none. */
  onSecretPath(path: string | null): void
}>

/** Creates and renews the webhook serving certificate and injects its CA bundle. */
export class CertRotator {
  readonly #options: CertRotatorOptions
  readonly #source: KubeInformerSet
  /** The three watched objects, keyed by kind. An absent entry means that the object does not exist. */
  readonly #objects = new Map<string, KubeObject>()
  /**
   * Labels and annotations of the deleted Secret, restored when it is recreated. Helm refuses to install a release over
   * an object that lacks them.
   */
  #deletedSecretMetadata: Pick<KubeObject['metadata'], 'labels' | 'annotations'> = { labels: {}, annotations: {} }
  #serving: ServingCertificate | null = null
  /** The CA of the last certificate that the API server has trusted. */
  #trustedCa: string | null = null
  /** When a foreign CA was last overwritten, by the kind of the object. */
  readonly #restoredMs = new Map<string, number>()
  readonly #queue: WorkQueue

  constructor(options: CertRotatorOptions) {
    const { api, clock, random, log, namespace, secretName } = options
    this.#options = options

    const errorLog = new RetryErrorLogger(log, 'failed to reconcile the webhook certificate')
    this.#queue = new WorkQueue({
      name: 'reconciling the webhook certificate',
      workers: 1,
      work: () => this.#reconcile(),
      onError: (_, error) => {
        errorLog.report(error)
        // A certificate that is already served and trusted stays in use.
        const isStillReady = this.#findNotReadyReason() === null
        options.onState(isStillReady ? null : error.message)
      },
      clock,
      random,
    })

    this.#source = createInformerSet({
      api,
      clock,
      random,
      log,
      versions: new ResourceVersionTracker(),
      resources: [
        ...(secretName === '' ? [] : [{ resource: SECRETS, namespace, fieldSelector: selectByName(secretName) }]),
        { resource: WEBHOOK_CONFIGURATION_RESOURCE, fieldSelector: selectByName(WEBHOOK_CONFIGURATION_NAME) },
        { resource: CUSTOM_RESOURCE_DEFINITIONS, fieldSelector: selectByName(BGP_PEER_CRD_NAME) },
      ],
    })
  }

  /**
   * Starts watching and schedules the first reconcile. Resolves once the three objects are listed, however long the API
   * server is unavailable.
   */
  async start(): Promise<void> {
    await this.#source.start({ onEvents: (events) => this.#onEvents(events), onProblems: () => undefined })
    this.#queue.add(QUEUE_KEY)
  }

  async stop(): Promise<void> {
    this.#queue.close()
    await this.#source.stop()
  }

  #onEvents(events: readonly ObjectWatchEvent[]): void {
    for (const { type, object } of events) {
      if (type !== 'deleted') {
        this.#objects.set(object.kind, stripCrdSchema(object))
        continue
      }

      const deleted = this.#objects.get(object.kind)
      if (deleted && object.kind === SECRETS.kind) {
        const { labels, annotations } = deleted.metadata
        this.#deletedSecretMetadata = { labels, annotations }
      }
      this.#objects.delete(object.kind)
    }

    this.#options.onSecretPath(parseWebhookAuthUrlPath(this.#objects.get(WEBHOOK_CONFIGURATION_RESOURCE.kind)))
    this.#queue.add(QUEUE_KEY)
  }

  async #reconcile(): Promise<void> {
    const { onState, secretName } = this.#options
    this.#queue.addAfter(QUEUE_KEY, RESYNC_INTERVAL_MS)

    try {
      const managesCertificate = secretName !== ''
      if (managesCertificate) await this.#refreshSecret()

      // The CA is injected first, so that API servers trust the certificate before it is served. The certificate is
      // served even if the injection fails.
      await this.#injectCaBundle().finally(() => this.#serveCertificate())

      const notReadyReason = this.#findNotReadyReason()
      if (notReadyReason === null) this.#trustedCa = this.#serving?.issuer ?? null
      onState(notReadyReason)
    } catch (error) {
      // Another replica won the race. The watch will deliver its result.
      if (!hasKubeErrorCode(error, 'conflict', 'alreadyExists')) throw error
    }
  }

  async #refreshSecret(): Promise<void> {
    const { host, clock, log, namespace, secretName } = this.#options
    const at = { nowMs: clock.wallMs(), host }
    const before = this.#objects.get(SECRETS.kind)
    const stored = this.#readSecret()
    if (!needsCertificateRenewal(stored, at)) return

    await this.#write(before, await renewCertificate(stored, at))
    log.info('renewed the webhook certificate', {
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
    const data = Object.fromEntries(
      CERTIFICATE_SECRET_KEYS.map((key) => [key, Buffer.from(stored[key]).toString('base64')]),
    )
    const ref = { namespace, name: secretName }
    const created = {
      apiVersion: 'v1',
      kind: 'Secret',
      type: 'Opaque',
      metadata: { ...ref, ...this.#deletedSecretMetadata },
      data,
    }
    const patch = { metadata: { resourceVersion: before?.metadata.resourceVersion }, data }

    const query = { fieldManager: FIELD_MANAGER }
    if (before) await patchObject(api, SECRETS, { ...ref, query, patch })
    else await createObject(api, SECRETS, { namespace, query, object: created })

    // The rest of this reconcile reads the certificate from the cache, so the cache gets it now. If the watch has
    // already delivered a newer Secret, that one is kept, because it has the resourceVersion that the next write needs.
    const hasWatchDelivered = this.#objects.get(SECRETS.kind) !== before
    if (hasWatchDelivered) return

    this.#objects.set(SECRETS.kind, {
      ...created,
      metadata: { ...this.#deletedSecretMetadata, ...before?.metadata, ...ref },
    })
  }

  #serveCertificate(): void {
    const { host, clock, onIdentity } = this.#options
    const serving = findServingCertificate(this.#readSecret(), { nowMs: clock.wallMs(), host })
    if (!serving) return

    if (serving.identity.cert !== this.#serving?.identity.cert) onIdentity(serving.identity)
    this.#serving = serving
  }

  async #injectCaBundle(): Promise<void> {
    const { api, clock, log } = this.#options
    const bundle = buildCaBundle(this.#readSecret(), clock.wallMs())

    for (const resource of [WEBHOOK_CONFIGURATION_RESOURCE, CUSTOM_RESOURCE_DEFINITIONS]) {
      const object = this.#objects.get(resource.kind)
      const patch = object ? buildCaInjectionPatch(object, bundle) : null
      if (!object || patch === null) continue

      const isRestoring = this.#trustedCa !== null && hasForeignBundle(object, this.#trustedCa)
      const waitMs = (this.#restoredMs.get(resource.kind) ?? -Infinity) + MIN_RESTORE_INTERVAL_MS - clock.monotonicMs()
      if (isRestoring && waitMs > 0) {
        this.#queue.addAfter(QUEUE_KEY, waitMs)
        continue
      }

      const { name } = object.metadata
      const query = { fieldManager: FIELD_MANAGER }
      await patchObject<unknown>(api, resource, { name, query, patch, contentType: STRATEGIC_MERGE_PATCH_CONTENT_TYPE })
      if (isRestoring) this.#restoredMs.set(resource.kind, clock.monotonicMs())
      log.debug?.('injected the webhook CA bundle', { object: `${resource.kind}/${name}` })
    }
  }

  /** Returns why the API server cannot trust the webhooks yet, or null if they are ready. */
  #findNotReadyReason(): string | null {
    const serving = this.#serving
    if (serving === null) return 'there is no certificate yet'

    for (const { kind } of [WEBHOOK_CONFIGURATION_RESOURCE, CUSTOM_RESOURCE_DEFINITIONS]) {
      const object = this.#objects.get(kind)
      if (object && !hasCaInAllBundles(object, serving.issuer)) {
        return `the caBundle of ${kind} ${object.metadata.name} does not contain the CA`
      }
    }
    return null
  }

  #readSecret(): StoredCertificate {
    const data = toStringMap(this.#objects.get(SECRETS.kind)?.data)
    const entries = CERTIFICATE_SECRET_KEYS.map((key) => [key, Buffer.from(data[key] ?? '', 'base64').toString()])
    return { ...EMPTY, ...Object.fromEntries(entries) }
  }
}

/**
 * Creates a self-signed webhook certificate for `host` and returns the new Secret content, whose CA bundle keeps the
 * previous valid CAs.
 */
export async function renewCertificate(
  stored: StoredCertificate,
  { nowMs, host }: { nowMs: number; host: string },
): Promise<StoredCertificate> {
  const validity = { notBeforeMs: nowMs - CERT_BACKDATE_MS, notAfterMs: nowMs + CERT_VALIDITY_MS }
  const { cert, key } = await issueCertificate(
    { commonName: 'cert', dnsNames: [host, `${host}.cluster.local`] },
    validity,
  )
  return { 'ca.crt': cert + buildCaBundle(stored, nowMs), 'ca.key': key, 'tls.crt': cert, 'tls.key': key }
}

function selectByName(name: string): string {
  return `metadata.name=${name}`
}

/** Reduces a CRD's spec to its conversion settings. Most of a CRD is its schema, which is not needed here. */
function stripCrdSchema(object: KubeObject): KubeObject {
  const { spec } = object
  if (object.kind !== CUSTOM_RESOURCE_DEFINITIONS.kind || typeof spec !== 'object' || spec === null) return object
  return { ...object, spec: 'conversion' in spec ? { conversion: spec.conversion } : {} }
}
