// SPDX-License-Identifier: Apache-2.0
/** Evaluates manifests without a network, by combining the pure configuration, allocation and announcement logic. */

import { evaluateGlobalServices } from '../../../src/features/fleet/cli/global-service-manifests.ts'
import { AllocationTable } from '../../../src/ipam/allocation-table.ts'
import { convergeService } from '../../../src/ipam/converge-service.ts'
import type { Problem } from '../../../src/lib/config-problem.ts'
import type { KubeObject } from '../../../src/lib/kube-object.ts'
import { parseManifestFile } from '../../../src/manifests/parse-manifest.ts'
import type { ConfigModel } from '../../../src/model/config/config-model.ts'
import { type Endpoint, parseEndpointSlice } from '../../../src/model/service/endpoint-slice.ts'
import { parseService, type Service } from '../../../src/model/service/service.ts'
import { formatCidr } from '../../../src/net/prefix.ts'
import { planBgp } from '../../../src/plan/bgp.ts'
import { planL2 } from '../../../src/plan/l2.ts'
import { DEFAULT_ELECTION_RULES } from '../../../src/plan/members/known-metadata.ts'
import { loadTestConfig } from '../../framework/builders/model/kube-objects.ts'

export type ManifestEvaluation = Readonly<{
  problems: readonly Problem[]
  model: ConfigModel | null
  /** Each Service's addresses or its allocation error code, keyed by `namespace/name`. */
  addresses: Readonly<Record<string, string>>
  /** Each Service's layer 2 announcements as `node address interfaces`, keyed by `namespace/name`. */
  announcements: Readonly<Record<string, readonly string[]>>
  /** Every BGP route, formatted as `node → peer: prefix communities`. */
  routes: readonly string[]
}>

const NAMESPACE = 'metallb-system'

/**
 * Returns the problems, allocations and announcements for a set of manifests. Each argument is the text of one file.
 * Services in later files are treated as newer.
 */
export function evaluateManifests(...files: readonly string[]): ManifestEvaluation {
  const read = files.map((text, index) => {
    return runToCompletion(
      parseManifestFile({ file: `${index}.yaml`, bytes: Buffer.from(text) }, { namespace: NAMESPACE }),
    )
  })
  const objects = read.flatMap(({ entries }) => entries.flatMap(({ object }) => object ?? []))
  const { model, problems } = loadTestConfig(...objects)
  const globalServices = evaluateGlobalServices(objects)
  const all = [...read.flatMap((file) => file.problems), ...problems, ...globalServices.problems]
  const services = objects
    .filter(({ kind }) => kind === 'Service')
    .map((object) => globalServices.mutateService(toService(object)))
  if (!model) return { problems: all, model, addresses: {}, announcements: {}, routes: [] }
  const results = allocateAddresses(model, services)
  const addresses = Object.fromEntries(results.map(({ service, text }) => [service.key, text]))
  return {
    problems: all,
    model,
    addresses,
    ...planAnnouncements(
      model,
      results.map(({ service }) => service),
      objects,
    ),
  }
}

/**
 * Formats each problem as `severity code Kind/name field`, so that tests can compare problems without their messages.
 */
export function summarizeProblems({ problems }: ManifestEvaluation): string[] {
  return problems.map(
    ({ severity, code, object, field }) => `${severity} ${code} ${object.kind}/${object.name} ${field}`,
  )
}

function runToCompletion<T>(steps: Generator<void, T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}

function toService(object: KubeObject): Service {
  const parsed = parseService(object, { fillDefaults: true })
  if (!parsed.ok) throw new Error(parsed.problems.map(({ message }) => message).join('; '))
  return parsed.service
}

function allocateAddresses(model: ConfigModel, services: readonly Service[]): { service: Service; text: string }[] {
  const table = new AllocationTable(model.pools)
  return services.map((service) => {
    const { allocation, error } = convergeService(table, service)
    const ips = allocation?.ips ?? []
    return { service: { ...service, ingress: ips.map((ip) => ({ ip })) }, text: error?.code ?? ips.join(',') }
  })
}

function planAnnouncements(
  model: ConfigModel,
  services: readonly Service[],
  objects: readonly KubeObject[],
): Pick<ManifestEvaluation, 'announcements' | 'routes'> {
  const clusterState = {
    model,
    speakers: new Set(model.nodes.keys()),
    metadata: new Map(),
    rules: DEFAULT_ELECTION_RULES,
    ignoreExcludeLabel: false,
  }
  const announcements: Record<string, string[]> = {}
  const routes: string[] = []
  for (const service of services) {
    const endpoints = listEndpoints(service, objects)
    const nodes = [...model.nodes.keys()]
    announcements[service.key] = nodes.flatMap((node) => {
      const plan = planL2(service, endpoints, { clusterState, node })
      return plan.announce ? plan.claims.map(({ ip, interfaces }) => `${node} ${ip} ${String(interfaces)}`) : []
    })
    for (const node of nodes) {
      const plan = planBgp(service, endpoints, { clusterState, node })
      if (!plan.announce) continue
      for (const { peer, route } of plan.routes) {
        routes.push(
          `${node} → ${peer}: ${formatCidr(route.prefix)} ${route.communities.map(formatCommunity).join(' ')}`,
        )
      }
    }
  }
  return { announcements, routes }
}

function listEndpoints(service: Service, objects: readonly KubeObject[]): Endpoint[] {
  const slices = objects
    .filter(({ kind }) => kind === 'EndpointSlice')
    .flatMap((slice) => parseEndpointSlice(slice) ?? [])
  return slices.filter((slice) => slice.service === service.key).flatMap((slice) => slice.endpoints)
}

function formatCommunity(value: number): string {
  return `${value >>> 16}:${value & 0xffff}`
}
