// SPDX-License-Identifier: Apache-2.0
/**
 * Checks the Pods of Services on demand: lists a few and opens TCP connections to their ports without sending data. It
 * uses the Pod addresses that kubelets report, never those of EndpointSlices, which a tenant may be able to write.
 */
import { connect, isIP } from 'node:net'
import { type Backends, type PodSight, type PortSight, podSightOf } from '../../../advice/pods.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { copyString } from '../../../kube/limiter.ts'
import { listFirstPage } from '../../../kube/list.ts'
import { PODS, pathOf } from '../../../kube/resource.ts'
import { Slices } from '../../../kube/slices.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { FairQueue, interleave, TenantQuota } from '../../../lib/fair-share.ts'
import { Fault } from '../../../lib/fault.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { fieldAt, listAt, textAt, textsOf } from '../../../lib/unchecked.ts'

/**
 * Maximum number of Services whose Pods one query checks, shared round-robin between namespaces. It also limits the
 * queued lists per namespace.
 */
export const MOST_SERVICES = 30
/** Limits per Service: Pods that are read, ports that are probed, and ready Pods on which they are probed. */
const MOST_PODS = 10
const MOST_PORTS = 4
const MOST_TRIED = 3
/**
 * Maximum number of concurrent Pod lists, in total and per namespace. Very many or very large Pods make a list slow.
 */
const MAX_LISTS = 4
const MAX_LISTS_PER_NAMESPACE = 2
const LIST_TIMEOUT_MS = 5000
/**
 * Maximum length of a cached string. It is that of the longest valid label key, which exceeds any valid name, address
 * or label value.
 */
const MAX_TEXT_CHARS = 317
const CONNECT_MS = 300
const PATIENCE_MS = 1500
/**
 * Results are cached because the UI polls constantly. An entry is refreshed after the first duration and evicted after
 * the second.
 */
const FRESH_MS = 5000
const KEPT_MS = 15_000

type Answer = Exclude<PortSight['answer'], 'undeclared'>
type Look = Readonly<{ version: string | undefined; atMs: number; backends: Backends }>

/**
 * Checks the Pods of Services that have a selector, and returns the results that arrive in time, keyed by
 * `namespace/name`.
 */
export type PodReader = (services: readonly KubeObject[]) => Promise<ReadonlyMap<string, Backends>>

/**
 * Creates a caching reader for the Pods behind Services. It returns no results without the RBAC permission to list
 * Pods.
 */
export function podReader(api: KubeApi, clock: Clock): PodReader {
  const looks = new Map<string, Look>()
  /** In-flight checks keyed by Service and resourceVersion, so that concurrent queries share one request. */
  const pending = new Map<string, Promise<void>>()
  const slots = new ListSlots()
  const slices = new Slices()
  const lookOf = (service: KubeObject, withinMs: number) => {
    const look = looks.get(keyOf(service))
    const isValid = look?.version === service.metadata.resourceVersion
    return look && isValid && clock.monotonicMs() - look.atMs < withinMs ? look : undefined
  }
  const examine = async (service: KubeObject) => {
    const { namespace, resourceVersion: version } = service.metadata
    const found = await slots.run(namespace, () => readPods(service, { api, clock, slices }))
    if (!found) return
    const backends = { ...found, ports: await tryPorts(service.spec, found.pods) }
    looks.set(keyOf(service), { version, atMs: clock.monotonicMs(), backends })
  }
  const refresh = (service: KubeObject) => {
    const id = `${keyOf(service)}/${service.metadata.resourceVersion}`
    const running = pending.get(id) ?? examine(service).finally(() => pending.delete(id))
    pending.set(id, running)
    return running
  }
  return async (all) => {
    const services = interleave(all, keyOf).slice(0, MOST_SERVICES)
    for (const [key, { atMs }] of looks) if (clock.monotonicMs() - atMs >= KEPT_MS) looks.delete(key)
    await within(clock, PATIENCE_MS, Promise.all(services.filter((service) => !lookOf(service, FRESH_MS)).map(refresh)))
    return new Map(
      services.flatMap((service) => {
        const look = lookOf(service, KEPT_MS)
        return look ? [[keyOf(service), look.backends] as const] : []
      }),
    )
  }
}

/** Limits the number of concurrent Pod lists and assigns free slots to namespaces round-robin. */
class ListSlots {
  readonly #waiting = new FairQueue<() => void>()
  readonly #quota = new TenantQuota(MAX_LISTS_PER_NAMESPACE)
  #running = 0

  /** Calls `list` once a slot is free. Returns null immediately if too many lists of the namespace are queued. */
  async run<Result>(namespace: string, list: () => Promise<Result>): Promise<Result | null> {
    if (this.#waiting.count(namespace) >= MOST_SERVICES) return null
    await new Promise<void>((resolve) => {
      this.#waiting.add(namespace, () => {
        this.#charge(namespace, 1)
        resolve()
      })
      this.#startNext()
    })
    try {
      return await list()
    } finally {
      this.#charge(namespace, -1)
      this.#startNext()
    }
  }

  #charge(namespace: string, lists: number): void {
    this.#running += lists
    this.#quota.charge(namespace, lists)
  }

  #startNext(): void {
    if (this.#running < MAX_LISTS) this.#waiting.take((namespace) => this.#quota.allows(namespace))?.()
  }
}

function keyOf({ metadata }: KubeObject): string {
  return `${metadata.namespace}/${metadata.name}`
}

async function readPods(
  { metadata, spec }: KubeObject,
  { api, clock, slices }: Readonly<{ api: KubeApi; clock: Clock; slices: Slices }>,
) {
  const selector = textsOf(fieldAt(spec, 'selector'))
  const query = {
    labelSelector: Object.entries(selector)
      .map(([key, value]) => `${key}=${value}`)
      .join(),
    fieldSelector: 'status.phase!=Succeeded,status.phase!=Failed',
  }
  const pods: PodSight[] = []
  const take = (pod: unknown) => {
    if (pods.length < MOST_PODS) pods.push(limitTexts(podSightOf(pod)))
    return null
  }
  const path = pathOf(PODS, { namespace: metadata.namespace })
  const timeout = new AbortController()
  const timer = clock.after(LIST_TIMEOUT_MS, () => timeout.abort())
  try {
    const isAll = await listFirstPage({ api, slices, signal: timeout.signal, path, query, take }, MOST_PODS)
    return { selector, pods, isAll }
  } catch (thrown) {
    if (thrown instanceof Fault) return null
    throw thrown
  } finally {
    timer.cancel()
  }
}

/**
 * Truncates and copies each string of a Pod summary, because a substring would keep its whole original in memory.
 * `podSightOf` has already limited the lists.
 */
function limitTexts({ name, address, isReady, waiting, unplaced, nodeSelector, ports }: PodSight): PodSight {
  return {
    name: limitText(name),
    address: limitText(address),
    isReady,
    waiting: limitText(waiting),
    unplaced: limitText(unplaced),
    nodeSelector: Object.fromEntries(
      Object.entries(nodeSelector).map(([key, value]) => [limitText(key), limitText(value)]),
    ),
    ports: ports.map((port) => ({ ...port, name: limitText(port.name) })),
  }
}

function limitText(text: string): string {
  return copyString(text.slice(0, MAX_TEXT_CHARS))
}

/** Probes the TCP target ports in a Service's `spec` on some of its ready Pods. */
export async function tryPorts(spec: unknown, pods: readonly PodSight[]): Promise<readonly PortSight[]> {
  const ready = pods.filter(({ isReady, address }) => isReady && isIP(address) !== 0).slice(0, MOST_TRIED)
  const ports = listAt(spec, 'ports').filter((port) => textAt(port, 'protocol') === 'TCP')
  return ready.length === 0 ? [] : await Promise.all(ports.slice(0, MOST_PORTS).map((port) => tryPort(port, ready)))
}

async function tryPort(servicePort: unknown, pods: readonly PodSight[]): Promise<PortSight> {
  const outer = Number(fieldAt(servicePort, 'port'))
  const target = textAt(servicePort, 'targetPort') || Number(fieldAt(servicePort, 'targetPort') ?? outer)
  let refusing: PodSight | undefined
  for (const pod of pods) {
    const port = typeof target === 'number' ? target : pod.ports.find(({ name }) => name === target)?.port
    const answer = port === undefined ? null : await knock(pod.address, port)
    if (answer === 'open' || answer === 'silent') return { target, answer }
    if (answer) refusing = pod
  }
  if (!refusing) return { target, answer: 'undeclared' }
  // Some CNI plugins refuse connections to enforce a NetworkPolicy. Another open port on the same Pod rules that out.
  const { address, ports } = refusing
  const others = [...new Set([...ports.slice(0, MOST_PORTS).map(({ port }) => port), outer, 80])]
  const answers = await Promise.all(others.map((port) => knock(address, port)))
  const instead = others[answers.indexOf('open')]
  return { target, answer: 'refused', ...(instead !== undefined && { instead }) }
}

function knock(host: string, port: number): Promise<Answer> {
  if (!(port >= 1 && port <= 65_535)) return Promise.resolve('silent')
  return new Promise((resolve) => {
    const end = (answer: Answer) => {
      socket.destroy()
      resolve(answer)
    }
    const socket = connect({ host, port, timeout: CONNECT_MS }, () => end('open'))
    socket.on('timeout', () => end('silent'))
    socket.on('error', ({ code }: NodeJS.ErrnoException) => end(code === 'ECONNREFUSED' ? 'refused' : 'silent'))
  })
}
