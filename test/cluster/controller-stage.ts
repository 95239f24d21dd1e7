// SPDX-License-Identifier: Apache-2.0
/**
 * Provides helpers for controller tests: starts controllers, and reads the addresses and conditions in Service status.
 */
import assert from 'node:assert/strict'
import { mkdtempSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Manifest } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { installation, readManifests } from '../../lab/cluster/apply.ts'
import type { AuditEvent } from '../../lab/cluster/audit.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { type Objects, observed, observedAll } from '../../lab/cluster/observe.ts'
import { ClusterProgram, type ClusterProgramOptions } from '../../lab/cluster/program.ts'

export const SERVICES = '/api/v1/namespaces/default/services'
export const POOL_ANNOTATION = 'metallb.io/ip-allocated-from-pool'
const READS: ReadonlySet<string> = new Set(['get', 'list', 'watch'])

/** Returns the RBAC objects of the install manifests for the controller and speakers, moved to the given namespace. */
export function rightsIn(home: string): readonly Manifest[] {
  return readManifests(JSON.stringify({ items: installation('rights') }).replaceAll('metallb-system', home))
}

/** Flags for a controller that reads its configuration from metallb-system. */
export const HOME: readonly string[] = ['--namespace', 'metallb-system']

/** Starts a controller from the checkout. The kubeconfig belongs to its service account or points to a proxy. */
export function startController(
  kubeconfig: string,
  own: readonly string[] = HOME,
  options: ClusterProgramOptions = {},
): ClusterProgram {
  const runDirectory = mkdtempSync(join(dirname(kubeconfig), 'run-'))
  const quiet = ['--port=0', '--health-probe-port=0', '--webhook-mode=disabled', '--run-dir', runDirectory]
  return new ClusterProgram(['controller', '--kubeconfig', kubeconfig, '--page-port=0', ...own, ...quiet], options)
}

/** Starts a controller and resolves when it has become the leader. */
export async function startLeader(kubeconfig: string): Promise<ClusterProgram> {
  const controller = startController(kubeconfig)
  try {
    await controller.said('leading')
  } catch (error) {
    await controller.kill() // The caller has no handle to the process, which would keep the test file running.
    throw error
  }
  return controller
}

/** Returns the first ingress IP of a Service, or '' if it has none. */
export function ipOf(service: Manifest | undefined): string {
  const ip = fieldAt(service, 'status', 'loadBalancer', 'ingress', 0, 'ip')
  return typeof ip === 'string' ? ip : ''
}

/** Waits until the Service has an ingress IP, and returns it. */
export async function addressOf(server: ApiServer, name: string): Promise<string> {
  const place = { path: SERVICES, name }
  return ipOf(await observed(server.client, place, (service) => ipOf(service) !== '', `${name} has an address`))
}

/**
 * Formats a metallb.io condition of a Service (AddressAssigned by default) as `status reason`. Returns '' if it is
 * absent.
 */
export function conditionOf(service: Manifest | undefined, name = 'AddressAssigned'): string {
  const conditions = fieldAt(service, 'status', 'conditions')
  const all: unknown[] = Array.isArray(conditions) ? conditions : []
  const ours = all.find((condition) => fieldAt(condition, 'type') === `metallb.io/${name}`)
  return ours === undefined ? '' : `${String(fieldAt(ours, 'status'))} ${String(fieldAt(ours, 'reason'))}`
}

/** Returns the address of every LoadBalancer Service, keyed by Service name. */
export async function holdings(server: ApiServer): Promise<Map<string, string>> {
  const { items } = await server.client.list(SERVICES)
  return holdingsOf(new Map(items.map((item) => [item.metadata.name, item])))
}

function holdingsOf(services: Objects): Map<string, string> {
  const ours = [...services].filter(([, service]) => fieldAt(service, 'spec', 'type') === 'LoadBalancer')
  return new Map(ours.map(([name, service]) => [name, ipOf(service)]))
}

/**
 * Waits until every Service has an address or `poolSize` addresses are assigned. Returns the addresses by Service name.
 */
export async function allServed(server: ApiServer, room: number): Promise<Map<string, string>> {
  const isServed = (services: Objects) => {
    const held = [...holdingsOf(services).values()]
    return held.filter((ip) => ip !== '').length >= Math.min(room, held.length)
  }
  return holdingsOf(
    await observedAll(server.client, SERVICES, { holds: isServed, what: 'all Services have an address' }),
  )
}

/** Asserts that no address is assigned twice and that all lie between 192.0.2.1 and 192.0.2.`last`. */
export function assertSound(held: ReadonlyMap<string, string>, last: number, when: string): void {
  const ips = [...held.values()].filter((ip) => ip !== '')
  assert.equal(new Set(ips).size, ips.length, `${when}: an address is assigned twice: ${JSON.stringify([...held])}`)
  for (const ip of ips) assert.ok(Number(ip.split('.')[3]) <= last, `${when}: ${ip} is outside the pool`)
}

/**
 * Returns the controller's API writes from audit event `since` on, as `verb resource name`. Lease renewals are
 * excluded.
 */
export function writesSince(server: ApiServer, since: number): string[] {
  return server
    .auditEvents()
    .slice(since)
    .filter((event) => isOurs(event) && !READS.has(event.verb) && event.objectRef?.resource !== 'leases')
    .map(({ verb, objectRef }) => `${verb} ${objectRef?.resource} ${objectRef?.name ?? ''}`.trim())
}

function isOurs({ userAgent, stage }: AuditEvent): boolean {
  return stage === 'ResponseComplete' && (userAgent?.startsWith('metallb-controller/') ?? false)
}
