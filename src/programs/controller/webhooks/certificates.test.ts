// SPDX-License-Identifier: Apache-2.0
/**
 * Tests races that a real API server produces only occasionally. Integration tests cover the rest against a real one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../../../../lab/wait.ts'
import { refused } from '../../../../test/sim/scripted-api.ts'
import type { KubeApi, KubeRequest } from '../../../kube/api.ts'
import { makeCertificate } from '../../../lib/certificate.ts'
import { type Clock, systemClock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import { fieldAt, textAt } from '../../../lib/unchecked.ts'
import { Certificates } from './certificates.ts'

const PLACE = { name: 'cert', namespace: 'metallb-system' }
const DAY_MS = 86_400_000

/**
 * A fake API server with one initially empty Secret. Its watch delivers each change before the writer receives the
 * response.
 */
class HastyApi implements KubeApi {
  writes = 0
  refusals = 0
  #secret = { metadata: { ...PLACE, resourceVersion: '1' }, data: {} }
  #news = Promise.withResolvers<void>()
  #heard = Promise.withResolvers<void>()

  async request({ body }: KubeRequest): Promise<unknown> {
    const { resourceVersion } = this.#secret.metadata
    if (textAt(body, 'metadata', 'resourceVersion') !== resourceVersion) {
      this.refusals++
      throw refused('conflict')
    }
    const metadata = { ...PLACE, resourceVersion: String(Number(resourceVersion) + 1) }
    this.#secret = { metadata, data: Object(fieldAt(body, 'data')) }
    this.#news.resolve()
    await this.#heard.promise
    this.#heard = Promise.withResolvers()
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
      await Promise.race([this.#news.promise, ended])
      this.#news = Promise.withResolvers()
      if (signal?.aborted) return
      yield Buffer.from(`${JSON.stringify({ type: 'MODIFIED', object: this.#secret })}\n`)
      this.#heard.resolve()
    }
  }

  close(): void {}
}

/** A clock whose days advance on request, which also fires the certificate's resync timer. */
class Calendar implements Clock {
  #days = 0
  readonly #looks = new Set<() => void>()

  monotonicMs(): number {
    return systemClock.monotonicMs()
  }

  wallMs(): number {
    return systemClock.wallMs() + this.#days * DAY_MS
  }

  after(delayMs: number, fire: () => void) {
    if (delayMs < DAY_MS / 2) return systemClock.after(delayMs, fire)
    this.#looks.add(fire)
    return { cancel: () => void this.#looks.delete(fire) }
  }

  get isQuiet(): boolean {
    return this.#looks.size > 0
  }

  pass(days: number): void {
    this.#days += days
    for (const fire of this.#looks) fire()
  }
}

function keeping(api: KubeApi, clock: Clock): Certificates {
  return new Certificates({
    api,
    clock,
    random: Math.random,
    log: createLog('none'),
    namespace: PLACE.namespace,
    secretName: PLACE.name,
    host: 'webhooks.metallb-system.svc',
    onIdentity: () => undefined,
    onState: () => undefined,
    onSecretPath: () => undefined,
  })
}

test('CertRotator renews with a single write when the watch event of the previous write arrived before its response', async () => {
  const api = new HastyApi()
  const clock = new Calendar()
  const certificates = keeping(api, clock)
  await certificates.start()
  const isKept = (writes: number) => () => (api.writes + api.refusals >= writes && clock.isQuiet) || undefined
  await until(isKept(1), () => 'no certificate was created', 20_000)
  clock.pass(3600)
  await until(
    () => api.writes + api.refusals > 1 || undefined,
    () => 'the certificate was not renewed',
    20_000,
  )
  await certificates.stop()
  assert.deepEqual([api.writes, api.refusals], [2, 0])
})

/** Serves a list with the given Secret, and a watch that immediately delivers one event. */
async function* changedAtOnce(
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
class DeletedSecret implements KubeApi {
  readonly #secret = {
    metadata: {
      ...PLACE,
      resourceVersion: '1',
      labels: { 'app.kubernetes.io/managed-by': 'Helm' },
      annotations: { 'meta.helm.sh/release-name': 'metallb' },
    },
  }
  created: unknown = null

  async request({ method, body }: KubeRequest): Promise<unknown> {
    await Promise.resolve()
    if (method !== 'POST') throw refused('conflict')
    this.created ??= body
    return body
  }

  stream(request: KubeRequest): AsyncGenerator<Buffer> {
    return changedAtOnce(request, this.#secret, { type: 'DELETED', object: this.#secret })
  }

  close(): void {}
}

test('CertRotator recreates a deleted Secret with its Helm ownership labels and annotations', async () => {
  const api = new DeletedSecret()
  const certificates = keeping(api, systemClock)
  await certificates.start()
  await until(
    () => api.created ?? undefined,
    () => 'the Secret was not recreated',
    20_000,
  )
  await certificates.stop()
  assert.equal(textAt(api.created, 'metadata', 'labels', 'app.kubernetes.io/managed-by'), 'Helm')
  assert.equal(textAt(api.created, 'metadata', 'annotations', 'meta.helm.sh/release-name'), 'metallb')
})

/** A fake API server on which the Secret is emptied while its certificate is being renewed. */
class EmptiedSecret implements KubeApi {
  readonly #data: object
  written: unknown = null

  constructor(data: object) {
    this.#data = data
  }

  async request({ body }: KubeRequest): Promise<unknown> {
    await Promise.resolve()
    if (textAt(body, 'metadata', 'resourceVersion') !== '2') throw refused('conflict')
    this.written ??= body
    return body
  }

  stream(request: KubeRequest): AsyncGenerator<Buffer> {
    const secret = { metadata: { ...PLACE, resourceVersion: '1' }, data: this.#data }
    const emptied = { metadata: { ...PLACE, resourceVersion: '2' }, data: {} }
    return changedAtOnce(request, secret, { type: 'MODIFIED', object: emptied })
  }

  close(): void {}
}

test('CertRotator does not restore a removed private key through an in-flight write', async () => {
  const validity = { notBeforeMs: Date.now() - DAY_MS, notAfterMs: Date.now() + 80 * DAY_MS }
  const { cert, key } = await makeCertificate({ commonName: 'cert', dnsNames: [] }, validity)
  const removed = Buffer.from(key).toString('base64')
  const api = new EmptiedSecret({ 'ca.crt': Buffer.from(cert).toString('base64'), 'ca.key': removed })
  const certificates = keeping(api, systemClock)
  await certificates.start()
  await until(
    () => api.written ?? undefined,
    () => 'the Secret stays empty',
    20_000,
  )
  await certificates.stop()
  assert.notEqual(textAt(api.written, 'data', 'ca.key'), removed)
})
