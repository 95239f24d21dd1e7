// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the controller and the speaker keep running whatever the API server stores. An invalid object must yield
 * a problem that names its field, leave the last valid configuration in use, and not affect other Services' addresses.
 * Objects follow the same path as in the daemons, from the cache transform to the reconcile loops. FUZZ_SEED reproduces
 * the random part and FUZZ_RUNS extends it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { createControllerAdminEndpoints } from '../../src/controller/admin-endpoints.ts'
import { Controller } from '../../src/controller/controller.ts'
import { STALE_CONFIG_CODE } from '../../src/daemon/config-problem-logger.ts'
import { parseServiceStatus } from '../../src/ipam/service-status.ts'
import { ENDPOINT_SLICES, SERVICES } from '../../src/kube/api-resources.ts'
import { ObjectTrimmer } from '../../src/kube/trim-cached-objects.ts'
import { L2Responder } from '../../src/l2/responder.ts'
import { CACHED_FIELD_SIZE_LIMITS } from '../../src/lib/cached-field-size-limits.ts'
import { systemClock } from '../../src/lib/clock.ts'
import type { Problem } from '../../src/lib/config-problem.ts'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import { createLog } from '../../src/lib/log.ts'
import { SCHEMA_PROBLEM_CODES } from '../../src/manifests/validate-against-crd.ts'
import { CONFIG_PROBLEM_CODES } from '../../src/model/config/problem-codes.ts'
import { trimServiceForSpeaker } from '../../src/model/service/service.ts'
import { RecentLogBuffer } from '../../src/server/recent-log-buffer.ts'
import { Speaker } from '../../src/speaker/reconciler.ts'
import { parseL2OrBgpStatusObject as readStatus } from '../../src/speaker/status/service-status-diff.ts'
import { BGP_STATUS_KIND, L2_STATUS_KIND } from '../../src/speaker/status/service-status-kinds.ts'
import { NAMESPACE } from '../framework/builders/model/kube-objects.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { buildLink } from '../framework/fake/link-builder.ts'
import { MemoryApiServer } from '../framework/fake/memory-api-server.ts'
import { SimNeighborFastPath } from '../framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../framework/fake/network-links.ts'
import {
  ABSENT,
  formatKindAndName,
  getJsonType,
  getValueAtPath,
  type JsonPath,
  listMutablePaths,
  type RawApiObject,
  REPLACEMENT_VALUES,
  replaceAtPath,
  VALID_CLUSTER_OBJECTS,
} from './api-objects-fixture.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const RUNS = Number(process.env['FUZZ_RUNS'] ?? 100)
const MS_PER_MB = 2000
const SLACK_MS = 500
/** Maximum length of a human-readable message in a log line, condition or event. */
const MAX_MESSAGE_LENGTH = 1000
/** A message says what is wrong, and then what to do in a second sentence or clause. */
const ADVICE_SEPARATOR = /\. \S|[;:?]/

const transforms = new Map(VALID_CLUSTER_OBJECTS.map(({ resource }) => [resource, new ObjectTrimmer(resource)]))
const trim = ({ resource, raw }: RawApiObject): KubeObject | null => transforms.get(resource)?.trim(raw) ?? null

const lines: string[] = []
const log = createLog('warn', (line) => lines.push(line))
const clock = { ...systemClock, after: (_delayMs: number, fire: () => void) => systemClock.after(0, fire) }

const HISTORY = new RecentLogBuffer({
  component: 'controller',
  directory: { usable: false, path: '', reason: 'of a test' },
  clock,
})

/** A bug in a reconcile loop would crash a daemon. Here it must fail the test. */
const uncaughtException = new Promise<never>((_, reject) => {
  process.once('uncaughtExceptionMonitor', reject)
})
uncaughtException.catch(() => undefined)

/** A controller and a speaker that share one in-memory API. */
class InMemoryCluster {
  readonly api = new MemoryApiServer({ versioned: true })
  readonly controller: Controller
  readonly speaker: Speaker

  constructor(objects: readonly RawApiObject[]) {
    for (const stored of objects) this.put(stored)
    const [forController, forSpeaker] = [this.api.createClient(), this.api.createClient()]
    const common = { log, namespace: NAMESPACE, classes: [], fillDefaults: false }
    this.controller = new Controller({ ...common, source: forController, sink: forController, clock })
    const responder = new L2Responder({
      fastPath: new SimNeighborFastPath(),
      links: new SimLinks([buildLink()]),
      clock: { ...systemClock, after: () => ({ cancel() {} }) },
      log,
      excludeInterfaces: [],
    })
    this.speaker = new Speaker({
      ...common,
      source: forSpeaker,
      responder,
      node: 'n1',
      ignoreExcludeLabel: false,
      drainOnCordon: false,
    })
  }

  async start(): Promise<void> {
    await Promise.race([uncaughtException, Promise.all([this.controller.start(), this.speaker.start()])])
    await this.waitForIdle()
  }

  async waitForIdle(): Promise<void> {
    await Promise.race([uncaughtException, this.controller.idle().then(() => this.speaker.waitUntilIdle())])
    await Promise.race([uncaughtException, this.controller.idle()])
  }

  async stop(): Promise<void> {
    await this.controller.stop()
    await this.speaker.stop()
  }

  put(stored: RawApiObject): void {
    const object = trim(stored)
    if (object) this.api.put(object)
    if (object?.kind === 'Service') JSON.stringify(trimServiceForSpeaker(object))
    if (object?.kind === 'ServiceL2Status') readStatus(L2_STATUS_KIND, object)
    if (object?.kind === 'ServiceBGPStatus') readStatus(BGP_STATUS_KIND, object)
  }

  /** Returns all configuration problems that the controller reports for the stored objects. */
  listProblems(): readonly Problem[] {
    const { configuration } = this.controller.view
    const documents = createControllerAdminEndpoints({
      view: this.controller.view,
      history: HISTORY,
      leader: () => null,
    })
    assert(JSON.stringify(documents.state()).length > 0)
    return configuration.problems
  }

  /** True if there has never been a valid pool configuration. */
  get hasNoPools(): boolean {
    return this.controller.view.configuration.model === null
  }

  /** Returns, for each Service, the addresses in its status and the addresses in the speaker's L2 decision. */
  snapshotAddresses(): ReadonlyMap<string, string> {
    const decisions = new Map(this.speaker.view.decisions('layer2'))
    return new Map(
      [...this.api.objects.values()]
        .filter(({ kind }) => kind === 'Service')
        .map((object) => {
          const key = `${object.metadata.namespace}/${object.metadata.name}`
          return [key, JSON.stringify([parseServiceStatus(object).ips, decisions.get(key)?.ips])]
        }),
    )
  }
}

const CODES: ReadonlySet<string> = new Set([...CONFIG_PROBLEM_CODES, ...SCHEMA_PROBLEM_CODES])

function checkProblemMessages(problems: readonly Problem[]): void {
  for (const { code, field, message } of problems) {
    if (code === STALE_CONFIG_CODE) continue // This entry accompanies an error and only describes its effect.
    assert(CODES.has(code), code)
    assert(field !== '' || /more problems/.test(message), `no field: ${message}`)
    assert(message.length <= MAX_MESSAGE_LENGTH, `${message.length} characters: ${message.slice(0, 200)}`)
    assert(field.length <= MAX_MESSAGE_LENGTH, `a field of ${field.length} characters`)
    assert.match(message, ADVICE_SEPARATOR, message)
  }
}

function checkWrites({ statusWrites, eventWrites }: MemoryApiServer): void {
  const texts = [
    ...statusWrites.map(({ object, status }) =>
      object.kind === 'Service' ? parseServiceStatus(wrapStatus(status)).condition?.message : '',
    ),
    ...eventWrites.map(({ message }) => message),
  ]
  statusWrites.length = 0
  eventWrites.length = 0
  for (const text of texts) assert((text ?? '').length <= MAX_MESSAGE_LENGTH, `${text?.slice(0, 300)}…`)
}

const wrapStatus = (status: object): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: '', namespace: '', labels: {}, annotations: {} },
  status,
})

const measureJsonLength = (value: unknown): number => JSON.stringify(value)?.length ?? 0

/**
 * Reports whether a problem's field and the path of the replaced value agree in their first two segments, or the field
 * is a parent.
 */
function matchesPath(field: string, path: JsonPath): boolean {
  const first = path.slice(0, 2).join('.')
  return field.startsWith(first) || first.startsWith(field)
}

const UNVALIDATED_SECTIONS: ReadonlySet<string> = new Set(['metadata', 'status', 'data'])

/** Other processes that share the core and its caches can temporarily double the CPU time of the same work. */
const MAX_ATTEMPTS = 5

/** Stores an object and asserts that processing it stays within the CPU time limit in at least one attempt. */
async function putWithinCpuLimit(
  cluster: InMemoryCluster,
  bad: RawApiObject,
  good: RawApiObject,
  limitMs: number,
): Promise<void> {
  let minMs = Number.POSITIVE_INFINITY
  for (let attempt = 0; attempt < MAX_ATTEMPTS && minMs > limitMs; attempt++) {
    if (attempt > 0) {
      cluster.put(good)
      await cluster.waitForIdle()
    }
    lines.length = 0
    const startMs = readNormalizedCpuMs()
    cluster.put(bad)
    await cluster.waitForIdle()
    minMs = Math.min(minMs, readNormalizedCpuMs() - startMs)
  }
  assert(minMs <= limitMs, `${Math.round(minMs)} ms of CPU time`)
}

/**
 * Replaces one value, checks the effects, and restores the object. Returns true if the cluster is back in its original
 * state.
 */
async function checkSubstitution(
  cluster: InMemoryCluster,
  good: RawApiObject,
  path: JsonPath,
  value: unknown,
): Promise<boolean> {
  const before = cluster.snapshotAddresses()
  const bad = { ...good, raw: replaceAtPath(good.raw, path, value) }
  await putWithinCpuLimit(cluster, bad, good, SLACK_MS + (measureJsonLength(value) / 2 ** 20) * MS_PER_MB)

  const problems = cluster.listProblems()
  checkProblemMessages(problems)
  checkWrites(cluster.api)
  const errors = problems.filter(({ severity }) => severity === 'error')
  const hasOtherType =
    value !== null && value !== ABSENT && getJsonType(value) !== getJsonType(getValueAtPath(good.raw, path))
  if (good.resource.group === 'metallb.io' && hasOtherType && !UNVALIDATED_SECTIONS.has(String(path[0]))) {
    const named = errors.filter(
      ({ object, field }) => `${object.kind}/${object.name}` === formatKindAndName(good) && matchesPath(field, path),
    )
    assert(named.length > 0, `no problem names the field; there are ${JSON.stringify(errors)}`)
  }
  // A selector above its size limit is dropped without being parsed (docs/reference/limits.md), so the type of its values is
  // never checked.
  const isDropped =
    path[1] === 'selector' &&
    path.length > 2 &&
    (JSON.stringify(value)?.length ?? 0) > CACHED_FIELD_SIZE_LIMITS['spec.selector'].chars
  if (good.resource === SERVICES && hasOtherType && path[0] === 'spec' && !isDropped) {
    const schemaErrors = lines
      .map((line): Readonly<Record<string, unknown>> => JSON.parse(line))
      .filter(({ code }) => code === 'schema')
    assert(
      schemaErrors.some(({ field }) => matchesPath(String(field), path)),
      'no log line names the invalid field of the Service',
    )
  }
  const after = cluster.snapshotAddresses()
  if (errors.length > 0) {
    assert.deepEqual(after, before, "an invalid configuration must not change any Service's addresses")
  }
  if (good.resource === SERVICES || good.resource === ENDPOINT_SLICES) {
    const mutatedKey =
      good.resource === SERVICES ? `default/${String(getValueAtPath(good.raw, ['metadata', 'name']))}` : null
    for (const [key, addresses] of before) {
      const isAffected =
        key === mutatedKey ||
        (mutatedKey === null && formatKindAndName(good).startsWith(`EndpointSlice/${key.split('/')[1]}`))
      if (!isAffected) assert.equal(after.get(key), addresses, `the unrelated Service ${key} must keep its addresses`)
    }
  }
  assert.equal(Reflect.get({}, 'polluted'), undefined, 'Object.prototype must not be polluted')
  cluster.put(good)
  await cluster.waitForIdle()
  return isDeepStrictEqual(cluster.snapshotAddresses(), before) && cluster.listProblems().length === 0
}

for (const good of VALID_CLUSTER_OBJECTS) {
  test(`the controller and the speaker tolerate an invalid value in every field of ${formatKindAndName(good)}`, async (context) => {
    let count = 0
    let cluster = new InMemoryCluster(VALID_CLUSTER_OBJECTS)
    await cluster.start()
    assert.deepEqual(cluster.listProblems(), [])
    assert.deepEqual(
      [...cluster.snapshotAddresses().values()],
      ['[["192.0.2.10"],["192.0.2.10"]]', '[["192.0.2.11"],["192.0.2.11"]]'],
    )

    for (const path of listMutablePaths(good.raw)) {
      for (const [description, value] of REPLACEMENT_VALUES) {
        count++
        try {
          if (await checkSubstitution(cluster, good, path, value)) continue
        } catch (error) {
          await cluster.stop() // Otherwise its timers keep the test process alive and hide the failure.
          throw new Error(`${formatKindAndName(good)} with ${description} at ${path.join('.')}`, { cause: error })
        }

        await cluster.stop()
        cluster = new InMemoryCluster(VALID_CLUSTER_OBJECTS)
        await cluster.start()
      }
    }

    context.diagnostic(`${count} substitutions`)
    await cluster.stop()
  })
}

/** Generates copies of a valid object in which up to four values are replaced by invalid ones or by arbitrary JSON. */
const buildMutatedArbitrary = (good: RawApiObject): fc.Arbitrary<RawApiObject> => {
  const paths = [...listMutablePaths(good.raw)]
  const value = fc.oneof(
    fc.constantFrom(...REPLACEMENT_VALUES.map(([, candidate]) => candidate)),
    fc.jsonValue({ maxDepth: 4 }),
  )
  const changes = fc.array(fc.tuple(fc.constantFrom(...paths), value), { maxLength: 4 })
  return changes.map((all) => {
    const raw = all.reduce<unknown>((from, [path, replacement]) => replaceAtPath(from, path, replacement), good.raw)
    return { ...good, raw: raw }
  })
}

const parseAssignedIps = (addresses: string | undefined) => JSON.parse(addresses ?? '[]')[0]

test(`the controller and the speaker start with randomly corrupted objects and recover once they are fixed (seed ${SEED})`, async () => {
  const clusterStates = fc.tuple(
    ...VALID_CLUSTER_OBJECTS.map((good) =>
      fc.oneof({ weight: 3, arbitrary: fc.constant(good) }, buildMutatedArbitrary(good)),
    ),
  )

  const property = fc.property(clusterStates, async (objects) => {
    const cluster = new InMemoryCluster(objects)
    const before = cluster.snapshotAddresses()
    try {
      await cluster.start()
      checkProblemMessages(cluster.listProblems())
      checkWrites(cluster.api)
      const after = cluster.snapshotAddresses()
      if (cluster.hasNoPools) {
        for (const [key, addresses] of before) {
          assert.deepEqual(parseAssignedIps(after.get(key)), parseAssignedIps(addresses), key)
        }
      }

      for (const good of VALID_CLUSTER_OBJECTS) cluster.put(good)
      await cluster.waitForIdle()
      assert.deepEqual(cluster.listProblems(), [])
      for (const [key, addresses] of cluster.snapshotAddresses()) {
        assert.equal(parseAssignedIps(addresses).length, 1, `${key} must have an address again`)
      }
    } finally {
      await cluster.stop() // Otherwise its timers keep the test process alive and hide a failure.
    }
  })

  await fc.assert(property, { numRuns: RUNS, seed: SEED, endOnFailure: false })
})
