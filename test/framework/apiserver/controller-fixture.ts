// SPDX-License-Identifier: Apache-2.0
/**
 * Provides helpers for controller tests: starts controllers, and reads the addresses and conditions in Service status.
 */
import assert from 'node:assert/strict'
import { mkdtempSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Manifest } from './api-client.ts'
import type { ApiServer } from './api-server.ts'
import { readInstallManifests, readManifests } from './apply-manifests.ts'
import { type AuditEvent } from './audit-log.ts'
import { MetallbProcess, type MetallbProcessOptions, SHORT_LEASE_FLAGS } from './metallb-process.ts'
import { getNestedField } from './nested-field.ts'
import { type ObjectsByName, waitForObject, waitForObjects } from './wait-for-objects.ts'

export const SERVICES_PATH = '/api/v1/namespaces/default/services'
export const POOL_ANNOTATION = 'metallb.io/ip-allocated-from-pool'
const READ_VERBS: ReadonlySet<string> = new Set(['get', 'list', 'watch'])

/** Returns the RBAC objects of the install manifests for the controller and speakers, moved to the given namespace. */
export function buildRbacManifests(targetNamespace: string): readonly Manifest[] {
  return readManifests(
    JSON.stringify({ items: readInstallManifests('rbac') }).replaceAll('metallb-system', targetNamespace),
  )
}

/** Flags for a controller that reads its configuration from metallb-system. */
export const NAMESPACE_FLAGS: readonly string[] = ['--namespace', 'metallb-system']

/**
 * Starts a controller from the checkout, with its default leader election timing. The kubeconfig belongs to its service
 * account or points to a proxy.
 */
export function startDefaultController(
  kubeconfig: string,
  extraArgs: readonly string[] = NAMESPACE_FLAGS,
  options: MetallbProcessOptions = {},
): MetallbProcess {
  const runDirectory = mkdtempSync(join(dirname(kubeconfig), 'run-'))
  const noListenerFlags = ['--port=0', '--health-probe-port=0', '--webhook-mode=disabled', '--run-dir', runDirectory]
  return new MetallbProcess(['controller', '--kubeconfig', kubeconfig, ...extraArgs, ...noListenerFlags], options)
}

/** Starts a controller like `startDefaultController`, but with a Lease of 4 s. */
export function startController(
  kubeconfig: string,
  extraArgs: readonly string[] = NAMESPACE_FLAGS,
  options: MetallbProcessOptions = {},
): MetallbProcess {
  return startDefaultController(kubeconfig, [...SHORT_LEASE_FLAGS, ...extraArgs], options)
}

/** Starts a controller and resolves when it has become the leader. */
export async function startLeader(
  kubeconfig: string,
  extraArgs: readonly string[] = NAMESPACE_FLAGS,
): Promise<MetallbProcess> {
  const controller = startController(kubeconfig, extraArgs)
  try {
    await controller.waitForLog('leading')
  } catch (error) {
    await controller.kill() // The caller has no handle to the process, which would keep the test file running.
    throw error
  }
  return controller
}

/** Returns the first ingress IP of a Service, or '' if it has none. */
export function getIngressIp(service: Manifest | undefined): string {
  const ip = getNestedField(service, 'status', 'loadBalancer', 'ingress', 0, 'ip')
  return typeof ip === 'string' ? ip : ''
}

/** Waits until the Service has an ingress IP, and returns it. */
export async function waitForAddress(server: ApiServer, name: string): Promise<string> {
  const target = { path: SERVICES_PATH, name }
  return getIngressIp(
    await waitForObject(server.client, target, (service) => getIngressIp(service) !== '', `${name} has an address`),
  )
}

/**
 * Formats a metallb.io condition of a Service (AddressAssigned by default) as `status reason`. Returns '' if it is
 * absent.
 */
export function formatCondition(service: Manifest | undefined, name = 'AddressAssigned'): string {
  const conditions = getNestedField(service, 'status', 'conditions')
  const all: unknown[] = Array.isArray(conditions) ? conditions : []
  const matching = all.find((condition) => getNestedField(condition, 'type') === `metallb.io/${name}`)
  return matching === undefined
    ? ''
    : `${String(getNestedField(matching, 'status'))} ${String(getNestedField(matching, 'reason'))}`
}

/** Returns the address of every LoadBalancer Service, keyed by Service name. */
export async function listAssignedAddresses(server: ApiServer): Promise<Map<string, string>> {
  const { items } = await server.client.list(SERVICES_PATH)
  return toAddressesByService(new Map(items.map((item) => [item.metadata.name, item])))
}

function toAddressesByService(services: ObjectsByName): Map<string, string> {
  const matching = [...services].filter(([, service]) => getNestedField(service, 'spec', 'type') === 'LoadBalancer')
  return new Map(matching.map(([name, service]) => [name, getIngressIp(service)]))
}

/**
 * Waits until every Service has an address or `poolSize` addresses are assigned. Returns the addresses by Service name.
 */
export async function waitForAllAssigned(server: ApiServer, poolSize: number): Promise<Map<string, string>> {
  const isAssigned = (services: ObjectsByName) => {
    const addresses = [...toAddressesByService(services).values()]
    return addresses.filter((ip) => ip !== '').length >= Math.min(poolSize, addresses.length)
  }
  return toAddressesByService(
    await waitForObjects(server.client, SERVICES_PATH, { holds: isAssigned, what: 'all Services have an address' }),
  )
}

/** Asserts that no address is assigned twice and that all lie between 192.0.2.1 and 192.0.2.`last`. */
export function assertValidAllocations(addresses: ReadonlyMap<string, string>, last: number, when: string): void {
  const ips = [...addresses.values()].filter((ip) => ip !== '')
  assert.equal(
    new Set(ips).size,
    ips.length,
    `${when}: an address is assigned twice: ${JSON.stringify([...addresses])}`,
  )
  for (const ip of ips) assert.ok(Number(ip.split('.')[3]) <= last, `${when}: ${ip} is outside the pool`)
}

/**
 * Returns the controller's API writes from audit event `since` on, as `verb resource name`. The periodic ones are
 * excluded: Lease renewals, permission reviews, the report for the CLI, and its webhook probe, which is a dry run.
 */
export function listControllerWrites(server: ApiServer, since: number): string[] {
  return server
    .readAuditEvents()
    .slice(since)
    .filter((event) => isControllerRequest(event) && !READ_VERBS.has(event.verb) && !isPeriodicWrite(event))
    .map(({ verb, objectRef }) => `${verb} ${objectRef?.resource} ${objectRef?.name ?? ''}`.trim())
}

function isPeriodicWrite({ objectRef, requestURI }: AuditEvent): boolean {
  const isWebhookProbe = objectRef?.resource === 'communities' && requestURI.includes('dryRun=All')
  return (
    objectRef?.resource === 'leases' ||
    objectRef?.name === 'metallb-controller-report' ||
    objectRef?.name === 'metallb-history' ||
    isWebhookProbe ||
    objectRef?.resource === 'subjectaccessreviews'
  )
}

function isControllerRequest({ userAgent, stage }: AuditEvent): boolean {
  return stage === 'ResponseComplete' && (userAgent?.startsWith('metallb-controller/') ?? false)
}
