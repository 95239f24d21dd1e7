// SPDX-License-Identifier: Apache-2.0
/**
 * Waits for Service state as seen by the client. Each function polls until its condition holds. On timeout, it checks
 * the components along the request path and names the responsible one in the error.
 */
import type { Page } from './backends.ts'
import { lookAlongTheWay, lookAtController, lookAtForwarding, lookAtResponder } from './diagnose.ts'
import { nodeOf, type Stage } from './stage.ts'
import { type Condition, readServiceEvents, readServiceStatus, type ServiceEvent } from './status.ts'
import { DEADLINE_MS, until } from './wait.ts'

const PATIENCE = `in ${DEADLINE_MS / 1000} s`

/** Waits until the controller assigns an address to a Service in the default namespace, and returns it. */
export async function addressOf(stage: Stage, service: string): Promise<string> {
  return await until(
    () => readServiceStatus(stage.manifests, 'default', service).addresses[0],
    () => `Service default/${service} got no address ${PATIENCE}. ${lookAtController(stage)}`,
  )
}

/** Waits for the condition and the Warning event that explain why a Service has no address, and returns both. */
export async function refusalOf(
  stage: Stage,
  service: string,
): Promise<Readonly<{ condition: Condition; event: ServiceEvent }>> {
  return await until(
    () => {
      const condition = readServiceStatus(stage.manifests, 'default', service).conditions.find(isRefusal)
      const event = readServiceEvents(stage.manifests, 'default', service).find(({ type }) => type === 'Warning')
      return condition && event && { condition, event }
    },
    () =>
      `Service default/${service} has no address, and its condition metallb.io/AddressAssigned and a Warning event ` +
      `should say why; they do not. ${lookAtController(stage)}`,
  )
}

/**
 * Waits until the client receives a gratuitous ARP for the address after `mark`, and returns the sender's MAC address.
 */
export async function announcerOf(stage: Stage, ip: string, mark: number): Promise<string> {
  const { mac } = await stage.neighbors.announced(
    ip,
    mark,
    () => `No gratuitous announcement of ${ip} reached the client ${PATIENCE}. ${lookAtResponder(stage)}`,
  )
  return mac
}

/** Waits until a node replies to the client's ARP request, and returns its MAC address. */
export async function answererOf(stage: Stage, ip: string): Promise<string> {
  const { mac } = await until(
    async () => (await stage.neighbors.ask(ip)) ?? undefined,
    () => `The client asked who has ${ip}, and no node answered ${PATIENCE}. ${lookAtResponder(stage)}`,
  )
  return mac
}

/** Waits until the client's ARP requests for the address get no reply. */
export async function silence(stage: Stage, ip: string): Promise<void> {
  let answerer = ''
  await until(
    async () => {
      const answer = await stage.neighbors.ask(ip)
      answerer = answer ? nodeOf(stage, answer.mac) : ''
      return answer ? undefined : true
    },
    () => `Nobody should have ${ip}, and ${answerer} still answers for it. ${lookAtResponder(stage)}`,
  )
}

/** Requests `ip:port` from the client until a Pod's response satisfies the predicate, and returns that response. */
export async function pageAt(stage: Stage, at: string, expected: (page: Page) => boolean = () => true): Promise<Page> {
  let last = ''
  return await until(
    async () => {
      const answer = await stage.client.fetch(`http://${at}/`)
      last = answer.ok ? `an answer of ${answer.body.trim()}` : answer.reason
      const page: Page | undefined = answer.ok ? JSON.parse(answer.body) : undefined
      return page && expected(page) ? page : undefined
    },
    async () =>
      `The client asked for http://${at}/ and got no page of the right Pod ${PATIENCE}, but: ${last}. ` +
      (await lookAlongTheWay(stage, at)),
  )
}

/** Waits until the client's connections to `ip:port` are refused. */
export async function refusedAt(stage: Stage, at: string): Promise<void> {
  let last = ''
  await until(
    async () => {
      const answer = await stage.client.fetch(`http://${at}/`)
      last = answer.ok ? answer.body.trim() : answer.reason
      return last.includes('ECONNREFUSED') ? true : undefined
    },
    async () =>
      `No Service has ${at} any more, and the client still gets: ${last}. ` +
      (await Promise.all(stage.nodes.map((node) => lookAtForwarding(node)))).join(' '),
  )
}

function isRefusal({ type, status }: Condition): boolean {
  return type === 'metallb.io/AddressAssigned' && status === 'False'
}
