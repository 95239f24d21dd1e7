// SPDX-License-Identifier: Apache-2.0
/** Builds the response of `metallb explain` for a Service, address, pool, BGP peer or node. */

import { EXPLAINED_KINDS, type ExplainDocument, type ExplainedKind } from '../../../advice/explain-document.ts'
import { concerned, type Finding } from '../../../advice/finding.ts'
import { formatIp, parseIp } from '../../../lib/ip.ts'
import { nearest } from '../../../lib/nearest.ts'
import { list, namesOf, quote } from '../../../model/wording.ts'
import type { ForeignEntry, ServiceEntry } from '../services.ts'
import { explainForeign, explainOtherType } from './explain-foreign.ts'
import { explainAddress, explainNode, explainPeer, explainPool } from './explain-objects.ts'
import { explainService } from './explain-service.ts'
import type { Explanation, Origins, PoolInUse, Sources } from './explain-types.ts'
import { statusOf } from './status.ts'

export type Asked = Readonly<{ kind: string; name: string; nowMs: number }>

/**
 * Returns the explanation of the named object. An unknown name does not throw: the response then suggests what was
 * probably meant.
 */
export async function explain(origins: Origins, { kind, name, nowMs }: Asked): Promise<ExplainDocument> {
  const known = EXPLAINED_KINDS.find((one) => one === kind) ?? 'service'
  const asked = known === 'service' ? serviceNamed(origins, name) : ''
  const focus = typeof asked === 'string' ? '' : asked.service.key
  const status = await statusOf({ ...origins, leader: () => null, nowMs, focus })
  const about = await explanationOf({ ...origins, status }, known, name)
  const common = { at: status.at, version: status.version, kind: known, name }
  if (typeof about === 'string') return { ...common, found: false, ...NOTHING, answer: about }
  const { concerns, network, ...rest } = about
  const meant = new Set(concerns)
  const findings = status.findings.filter(
    (finding) => finding.concerns?.some((one) => meant.has(one)) || (network && isAbout(finding, network)),
  )
  return { ...common, found: true, ...rest, isTrouble: findings.length > 0, findings }
}

/**
 * Returns whether a speaker's finding about its node's networks concerns this pool and, if given, one of its announcing
 * nodes.
 */
function isAbout(finding: Finding, { pool, announcers }: PoolInUse): boolean {
  if (pool === null || !finding.pools?.includes(pool)) return false
  const nodes = new Set(concerned(finding, 'Node'))
  return announcers?.some(({ node }) => nodes.has(node)) ?? true
}

const NOTHING = { isTrouble: true, findings: [], code: null, since: null, steps: [], history: [], remedy: null }

/** Returns the explanation of an object, or an error message if it does not exist. */
async function explanationOf(sources: Sources, kind: ExplainedKind, name: string): Promise<Explanation | string> {
  const { model } = sources.view.configuration
  switch (kind) {
    case 'service': {
      const entry = serviceNamed(sources, name)
      if (typeof entry === 'string') return entry
      if (entry.service.type !== 'LoadBalancer') return explainOtherType(entry.service)
      return await ('object' in entry ? explainService(entry, sources) : explainForeign(entry.service, sources))
    }
    case 'address': {
      const ip = parseIp(name)
      return ip ? explainAddress(formatIp(ip), sources) : `${quote(name)} is no IP address`
    }
    case 'pool': {
      const pools = model?.pools ?? []
      const pool = pools.find((one) => one.name === name)
      return pool ? explainPool(pool, sources) : missing('IPAddressPool in use', name, namesOf(pools))
    }
    case 'peer': {
      const peers = model?.peers ?? []
      const peer = peers.find((one) => one.name === name)
      return peer ? explainPeer(peer, sources) : missing('BGPPeer in use', name, namesOf(peers))
    }
    case 'node': {
      const node = model?.nodes.get(name)
      return node ? explainNode(node, sources) : missing('Node', name, [...(model?.nodes.keys() ?? [])])
    }
  }
}

/**
 * Finds a Service by `namespace/name`, or by name alone if that is unambiguous, preferring LoadBalancers. Returns an
 * error message if there is no single match.
 */
function serviceNamed({ view: { services } }: Origins, name: string): ServiceEntry | ForeignEntry | string {
  const keys = [...services.values(), ...services.foreign.values()].flatMap(({ service }) =>
    service.type === 'LoadBalancer' ? service.key : [],
  )
  const among = (some: readonly string[]) => some.filter((key) => key.endsWith(`/${name}`))
  const alike =
    among(keys).length > 0 ? among(keys) : among(Array.from(services.values(), ({ service }) => service.key))
  const wanted = alike.length === 1 ? (alike[0] ?? '') : name
  const entry = services.get(wanted) ?? services.foreign.get(wanted)
  if (entry) return entry
  if (alike.length > 1) return `there are several: ${list(alike.toSorted())}`
  const others = name.includes('/') ? keys : keys.map((key) => key.slice(key.indexOf('/') + 1))
  return missing('Service of type LoadBalancer', name, others)
}

function missing(what: string, name: string, names: readonly string[]): string {
  const none = `there is no ${what} with the name ${quote(name)}`
  const meant = nearest(name, names)
  if (meant !== undefined) return `${none}; did you mean ${meant}?`
  return names.length === 0 ? `${none}, nor any other` : `${none}; there are ${list(names.toSorted())}`
}
