// SPDX-License-Identifier: Apache-2.0
/**
 * Tests races that a real API server produces only occasionally. Integration tests cover the rest against a real one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createApiError } from '../../../test/framework/fake/scripted-api.ts'
import { pollUntil } from '../../../test/framework/netns/poll.ts'
import type { KubeApi, KubeRequest } from '../../kube/api.ts'
import { type Clock, systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { getNestedField, getNestedString } from '../../lib/unstructured.ts'
import { createSelfSignedCertificate } from '../../lib/x509.ts'
import { CertRotator } from './cert-rotator.ts'

const SECRET_REF = { name: 'cert', namespace: 'metallb-system' }
const DAY_MS = 86_400_000

/**
 * A fake API server with one initially empty Secret. Its watch delivers each change before the writer receives the
 * response.
 */
class EarlyWatchApi implements KubeApi {
  writes = 0
  conflicts = 0
  #secret = { metadata: { ...SECRET_REF, resourceVersion: '1' }, data: {} }
  #changed = Promise.withResolvers<void>()
  #delivered = Promise.withResolvers<void>()

  async request({ body }: KubeRequest): Promise<unknown> {
    const { resourceVersion } = this.#secret.metadata
    if (getNestedString(body, 'metadata', 'resourceVersion') !== resourceVersion) {
      this.conflicts++
      throw createApiError('conflict')
    }
    const metadata = { ...SECRET_REF, resourceVersion: String(Number(resourceVersion) + 1) }
    this.#secret = { metadata, data: Object(getNestedField(body, 'data')) }
    this.#changed.resolve()
    await this.#delivered.promise
    this.#delivered = Promise.withResolvers()
    this.writes++
    return this.#secret
  }

  async *stream({ path, query, signal }: KubeRequest): AsyncGenerator<Buffer> {
    const isSecrets = path.endsWith('/secrets')
    if (query?.['watch'] === undefined) {
      const { resourceVersion } = this.#secret.metadata
      yield Buffer.from(JSON.stringify({ metadata: { resourceVersion }, items: isSecrets ? [this.#secret] : [] }))
      return
    }
    const ended = new Promise((resolve) => signal?.addEventListener('abort', resolve))
    if (!isSecrets) await ended
    for (;;) {
      await Promise.race([this.#changed.promise, ended])
      this.#changed = Promise.withResolvers()
      if (signal?.aborted) return
      yield Buffer.from(`${JSON.stringify({ type: 'MODIFIED', object: this.#secret })}\n`)
      this.#delivered.resolve()
    }
  }

  close(): void {}
}

/** A clock whose days advance on request, which also fires the certificate's resync timer. */
class ManualDayClock implements Clock {
  #days = 0
  readonly #resyncTimers = new Set<() => void>()

  monotonicMs(): number {
    return systemClock.monotonicMs()
  }

  wallMs(): number {
    return systemClock.wallMs() + this.#days * DAY_MS
  }

  after(delayMs: number, fire: () => void) {
    if (delayMs < DAY_MS / 2) return systemClock.after(delayMs, fire)
    this.#resyncTimers.add(fire)
    return { cancel: () => void this.#resyncTimers.delete(fire) }
  }

  get isIdle(): boolean {
    return this.#resyncTimers.size > 0
  }

  advanceDays(days: number): void {
    this.#days += days
    for (const fire of this.#resyncTimers) fire()
  }
}

function createRotator(api: KubeApi, clock: Clock): CertRotator {
  return new CertRotator({
    api,
    clock,
    random: Math.random,
    log: createLog('none'),
    namespace: SECRET_REF.namespace,
    secretName: SECRET_REF.name,
    host: 'webhooks.metallb-system.svc',
    onIdentity: () => undefined,
    onState: () => undefined,
    onSecretPath: () => undefined,
  })
}

test('CertRotator renews with a single write when the watch event of the previous write arrived before its response', async () => {
  const api = new EarlyWatchApi()
  const clock = new ManualDayClock()
  const rotator = createRotator(api, clock)
  await rotator.start()
  const isReconciled = (writes: number) => () => (api.writes + api.conflicts >= writes && clock.isIdle) || undefined
  await pollUntil(isReconciled(1), () => 'no certificate was created', 20_000)
  clock.advanceDays(3600)
  await pollUntil(
    () => api.writes + api.conflicts > 1 || undefined,
    () => 'the certificate was not renewed',
    20_000,
  )
  await rotator.stop()
  assert.deepEqual([api.writes, api.conflicts], [2, 0])
})

/** Serves a list with the given Secret, and a watch that immediately delivers one event. */
async function* streamOneEvent(
  { path, query, signal }: KubeRequest,
  secret: object,
  event: object,
): AsyncGenerator<Buffer> {
  const isSecrets = path.endsWith('/secrets')
  if (query?.['watch'] === undefined) {
    yield Buffer.from(JSON.stringify({ metadata: { resourceVersion: '1' }, items: isSecrets ? [secret] : [] }))
    return
  }
  if (isSecrets) yield Buffer.from(`${JSON.stringify(event)}\n`)
  await new Promise((resolve) => signal?.addEventListener('abort', resolve))
}

/** A fake API server on which a Helm-managed Secret is deleted immediately, as by a `helm rollback` to MetalLB 0.13. */
class DeletedSecretApi implements KubeApi {
  readonly #secret = {
    metadata: {
      ...SECRET_REF,
      resourceVersion: '1',
      labels: { 'app.kubernetes.io/managed-by': 'Helm' },
      annotations: { 'meta.helm.sh/release-name': 'metallb' },
    },
  }
  created: unknown = null

  async request({ method, body }: KubeRequest): Promise<unknown> {
    await Promise.resolve()
    if (method !== 'POST') throw createApiError('conflict')
    this.created ??= body
    return body
  }

  stream(request: KubeRequest): AsyncGenerator<Buffer> {
    return streamOneEvent(request, this.#secret, { type: 'DELETED', object: this.#secret })
  }

  close(): void {}
}

test('CertRotator recreates a deleted Secret with its Helm ownership labels and annotations', async () => {
  const api = new DeletedSecretApi()
  const rotator = createRotator(api, systemClock)
  await rotator.start()
  await pollUntil(
    () => api.created ?? undefined,
    () => 'the Secret was not recreated',
    20_000,
  )
  await rotator.stop()
  assert.equal(getNestedString(api.created, 'metadata', 'labels', 'app.kubernetes.io/managed-by'), 'Helm')
  assert.equal(getNestedString(api.created, 'metadata', 'annotations', 'meta.helm.sh/release-name'), 'metallb')
})

/** A fake API server on which the Secret is emptied while its certificate is being renewed. */
class EmptiedSecretApi implements KubeApi {
  readonly #data: object
  written: unknown = null

  constructor(data: object) {
    this.#data = data
  }

  async request({ body }: KubeRequest): Promise<unknown> {
    await Promise.resolve()
    if (getNestedString(body, 'metadata', 'resourceVersion') !== '2') throw createApiError('conflict')
    this.written ??= body
    return body
  }

  stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const secret = { metadata: { ...SECRET_REF, resourceVersion: '1' }, data: this.#data }
    const emptied = { metadata: { ...SECRET_REF, resourceVersion: '2' }, data: {} }
    return streamOneEvent(request, secret, { type: 'MODIFIED', object: emptied })
  }

  close(): void {}
}

test("the webhook's CertRotator does not restore a removed private key through a write that was already in flight", async () => {
  const validity = { notBeforeMs: Date.now() - DAY_MS, notAfterMs: Date.now() + 80 * DAY_MS }
  const { cert, key } = await createSelfSignedCertificate({ commonName: 'cert', dnsNames: [] }, validity)
  const removed = Buffer.from(key).toString('base64')
  const api = new EmptiedSecretApi({ 'ca.crt': Buffer.from(cert).toString('base64'), 'ca.key': removed })
  const rotator = createRotator(api, systemClock)
  await rotator.start()
  await pollUntil(
    () => api.written ?? undefined,
    () => 'the Secret stays empty',
    20_000,
  )
  await rotator.stop()
  assert.notEqual(getNestedString(api.written, 'data', 'ca.key'), removed)
})
