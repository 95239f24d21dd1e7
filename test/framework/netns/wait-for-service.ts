// SPDX-License-Identifier: Apache-2.0
/**
 * Waits for Service state as seen by the client. Each function polls until its condition holds. On timeout, it checks
 * the components along the request path and names the responsible one in the error.
 */

import type { BackendResponse } from './backend-pods.ts'
import { type DemoFixture, findNodeByMac } from './demo-fixture.ts'
import { diagnoseController, diagnoseKubeProxy, diagnoseRequestPath, diagnoseResponder } from './diagnose-failure.ts'
import { DEFAULT_TIMEOUT_MS, pollUntil } from './poll.ts'
import { type Condition, readServiceEvents, readServiceStatus, type ServiceEvent } from './read-service-status.ts'

const WITHIN_TIMEOUT = `within ${DEFAULT_TIMEOUT_MS / 1000} s`

/** Waits until the controller assigns an address to a Service in the default namespace, and returns it. */
export async function waitForServiceAddress(fixture: DemoFixture, service: string): Promise<string> {
  return await pollUntil(
    () => readServiceStatus(fixture.manifests, 'default', service).addresses[0],
    () => `Service default/${service} was not assigned an address ${WITHIN_TIMEOUT}. ${diagnoseController(fixture)}`,
  )
}

/** Waits for the condition and the Warning event that explain why a Service has no address, and returns both. */
export async function waitForAllocationFailure(
  fixture: DemoFixture,
  service: string,
): Promise<Readonly<{ condition: Condition; event: ServiceEvent }>> {
  return await pollUntil(
    () => {
      const condition = readServiceStatus(fixture.manifests, 'default', service).conditions.find(isAllocationFailure)
      const event = readServiceEvents(fixture.manifests, 'default', service).find(({ type }) => type === 'Warning')
      return condition && event && { condition, event }
    },
    () =>
      `Service default/${service} has no address, but its metallb.io/AddressAssigned condition or the Warning event ` +
      `with the reason is missing. ${diagnoseController(fixture)}`,
  )
}

/**
 * Waits until the client receives a gratuitous ARP for the address after `mark`, and returns the sender's MAC address.
 */
export async function waitForGratuitousArp(fixture: DemoFixture, ip: string, mark: number): Promise<string> {
  const { mac } = await fixture.neighbors.waitForAnnouncement(
    ip,
    mark,
    () => `The client received no gratuitous ARP for ${ip} ${WITHIN_TIMEOUT}. ${diagnoseResponder(fixture)}`,
  )
  return mac
}

/** Waits until a node replies to the client's ARP request, and returns its MAC address. */
export async function waitForArpReply(fixture: DemoFixture, ip: string): Promise<string> {
  const { mac } = await pollUntil(
    async () => (await fixture.neighbors.resolve(ip)) ?? undefined,
    () => `No node replied to the client's ARP requests for ${ip} ${WITHIN_TIMEOUT}. ${diagnoseResponder(fixture)}`,
  )
  return mac
}

/** Waits until the client's ARP requests for the address get no reply. */
export async function waitForNoArpReply(fixture: DemoFixture, ip: string): Promise<void> {
  let responder = ''
  await pollUntil(
    async () => {
      const response = await fixture.neighbors.resolve(ip)
      responder = response ? findNodeByMac(fixture, response.mac) : ''
      return response ? undefined : true
    },
    () => `${ip} should not be announced, but ${responder} still replies to ARP for it. ${diagnoseResponder(fixture)}`,
  )
}

/** Requests `ip:port` from the client until a Pod's response satisfies the predicate, and returns that response. */
export async function waitForBackendResponse(
  fixture: DemoFixture,
  endpoint: string,
  isExpected: (body: BackendResponse) => boolean = () => true,
): Promise<BackendResponse> {
  let last = ''
  return await pollUntil(
    async () => {
      const response = await fixture.client.fetch(`http://${endpoint}/`)
      last = response.ok ? `the response ${response.body.trim()}` : response.reason

      const body: BackendResponse | undefined = response.ok ? JSON.parse(response.body) : undefined
      return body && isExpected(body) ? body : undefined
    },
    async () =>
      `GET http://${endpoint}/ did not reach the expected Pod ${WITHIN_TIMEOUT}; last result: ${last}. ` +
      (await diagnoseRequestPath(fixture, endpoint)),
  )
}

/** Waits until the client's connections to `ip:port` are refused. */
export async function waitForConnectionRefused(fixture: DemoFixture, endpoint: string): Promise<void> {
  let last = ''
  await pollUntil(
    async () => {
      const response = await fixture.client.fetch(`http://${endpoint}/`)
      last = response.ok ? response.body.trim() : response.reason
      return last.includes('ECONNREFUSED') ? true : undefined
    },
    async () =>
      `No Service uses ${endpoint} anymore, but the client still gets: ${last}. ` +
      (await Promise.all(fixture.nodes.map((node) => diagnoseKubeProxy(node)))).join(' '),
  )
}

function isAllocationFailure({ type, status }: Condition): boolean {
  return type === 'metallb.io/AddressAssigned' && status === 'False'
}
