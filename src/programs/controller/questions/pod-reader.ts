// SPDX-License-Identifier: Apache-2.0
/**
 * Looks at the Pods of Services when somebody asks: reads a few, and connects to their ports without sending anything. The
 * addresses are those that kubelets report, never those of EndpointSlices, which a tenant may be able to write.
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

/** For one question, shared round-robin between namespaces. So many Services of one namespace may also wait for their list. */
export const MOST_SERVICES = 30
/** Of one Service: Pods that are read, ports that are tried, and ready Pods on which they are tried. */
const MOST_PODS = 10
const MOST_PORTS = 4
const MOST_TRIED = 3
/** Lists that are read at the same time, in all and for one namespace. Very many or huge Pods make a list slow. */
const MAX_LISTS = 4
const MAX_LISTS_PER_NAMESPACE = 2
const LIST_TIMEOUT_MS = 5000
/** The longest valid label key, which is longer than any valid name, address or label value. */
const MAX_TEXT_CHARS = 317
const CONNECT_MS = 300
const PATIENCE_MS = 1500
/** The page asks all the time. A look is repeated after the first time, and forgotten after the second. */
const FRESH_MS = 5000
const KEPT_MS = 15_000

type Answer = Exclude<PortSight['answer'], 'undeclared'>
type Look = Readonly<{ version: string | undefined; atMs: number; backends: Backends }>

/** Takes Services with a selector, and returns by `namespace/name` what is known in time. */
export type PodReader = (services: readonly KubeObject[]) => Promise<ReadonlyMap<string, Backends>>

/** Without the right to list Pods, nothing is ever known. */
export function podReader(api: KubeApi, clock: Clock): PodReader {
  const looks = new Map<string, Look>()
  /** By Service and version, so that concurrent questions share a request. */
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

/** Limits the concurrent lists, and gives free slots to the namespaces round-robin. */
class ListSlots {
  readonly #waiting = new FairQueue<() => void>()
  readonly #quota = new TenantQuota(MAX_LISTS_PER_NAMESPACE)
  #running = 0

  /** Calls `list` when it has a slot. Returns null at once if too many lists of the namespace are waiting. */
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

/** `podSightOf` limits the lists. This bounds and copies each string, because a substring keeps its whole original in memory. */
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

/** Tries the TCP ports in the `spec` of a Service on some of the ready Pods. */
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
  // Some network plugins refuse in the name of a NetworkPolicy. An open port beside the closed one rules that out.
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
