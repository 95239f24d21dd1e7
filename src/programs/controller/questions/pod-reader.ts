// SPDX-License-Identifier: Apache-2.0
/**
 * Looks at the Pods of Services when somebody asks: reads a few, and connects to their ports without sending anything. The
 * addresses are those that kubelets report, never those of EndpointSlices, which a tenant may be able to write.
 */
import { connect, isIP } from 'node:net'
import { type Backends, type PodSight, type PortSight, podSightOf } from '../../../advice/pods.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { PODS, pathOf } from '../../../kube/resource.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { fieldAt, listAt, textAt, textsOf } from '../../../lib/unchecked.ts'

/** For one question. */
export const MOST_SERVICES = 30
/** Of one Service: Pods that are read, ports that are tried, and ready Pods on which they are tried. */
const MOST_PODS = 10
const MOST_PORTS = 4
const MOST_TRIED = 3
/** Lists that are read at the same time. */
const LANES = 4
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
export function podReader(api: Pick<KubeApi, 'request'>, clock: Clock): PodReader {
  const looks = new Map<string, Look>()
  let sweep: Promise<unknown> | null = null
  const lookOf = (service: KubeObject, withinMs: number) => {
    const look = looks.get(keyOf(service))
    const isValid = look?.version === service.metadata.resourceVersion
    return look && isValid && clock.monotonicMs() - look.atMs < withinMs ? look : undefined
  }
  const lane = async (services: Iterable<KubeObject>) => {
    const trials: Promise<unknown>[] = []
    for (const service of services) {
      const found = await readPods(api, service)
      const keep = async (read: Omit<Backends, 'ports'>) => {
        const backends = { ...read, ports: await tryPorts(service.spec, read.pods) }
        looks.set(keyOf(service), { version: service.metadata.resourceVersion, atMs: clock.monotonicMs(), backends })
      }
      if (found) trials.push(keep(found))
    }
    await Promise.all(trials)
  }
  const refresh = async (services: readonly KubeObject[]) => {
    await sweep // one at a time, however many people ask
    const due = services.filter((service) => !lookOf(service, FRESH_MS)).values()
    sweep ??= Promise.all(Array.from({ length: LANES }, () => lane(due))).finally(() => (sweep = null))
    await sweep
  }
  return async (all) => {
    const services = all.slice(0, MOST_SERVICES)
    for (const [key, { atMs }] of looks) if (clock.monotonicMs() - atMs >= KEPT_MS) looks.delete(key)
    await within(clock, PATIENCE_MS, refresh(services))
    return new Map(
      services.flatMap((service) => {
        const look = lookOf(service, KEPT_MS)
        return look ? [[keyOf(service), look.backends] as const] : []
      }),
    )
  }
}

function keyOf({ metadata }: KubeObject): string {
  return `${metadata.namespace}/${metadata.name}`
}

async function readPods(api: Pick<KubeApi, 'request'>, { metadata, spec }: KubeObject) {
  const selector = textsOf(fieldAt(spec, 'selector'))
  const query = {
    labelSelector: Object.entries(selector)
      .map(([key, value]) => `${key}=${value}`)
      .join(),
    fieldSelector: 'status.phase!=Succeeded,status.phase!=Failed',
    limit: String(MOST_PODS),
  }
  try {
    const page = await api.request({ method: 'GET', path: pathOf(PODS, { namespace: metadata.namespace }), query })
    const pods = listAt(page, 'items').slice(0, MOST_PODS).map(podSightOf)
    return { selector, pods, isAll: textAt(page, 'metadata', 'continue') === '' }
  } catch (thrown) {
    if (thrown instanceof Fault) return null
    throw thrown
  }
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
