// SPDX-License-Identifier: Apache-2.0
/** Builders for the tests of the return path: a pool `dmz` with gateways, and the interfaces of a node. */
import type { ConfigModel } from '../../../../src/model/config/config-model.ts'
import type { Link } from '../../../../src/net/links.ts'
import { buildLink } from '../../fake/link-builder.ts'
import { mustParseIp } from '../must-parse-ip.ts'
import { buildClusterState, buildL2Advertisement, buildNode, buildPool } from './cluster-state-fixture.ts'

/** Builds the interface `eth<number>` with addresses such as `192.0.2.11/24`. */
export function buildNodeLink(number: number, ...prefixes: readonly string[]): Link {
  const addresses = prefixes.map((text) => {
    const [address = '', prefixBits] = text.split('/')
    return { address, prefixBits: Number(prefixBits) }
  })

  const mac = `02:00:00:00:00:${String(number).padStart(2, '0')}`
  return buildLink({ index: number + 2, name: `eth${number}`, mac, addresses })
}

/** Builds a configuration in which the node `a` announces the pool on the given interfaces, or on all. */
export function buildDmzModel(
  spec: Readonly<{ gateways: readonly string[]; interfaces?: readonly string[] }>,
): ConfigModel {
  const gateways = Object.fromEntries(spec.gateways.map(mustParseIp).map((ip) => [ip.family, ip]))
  const pools = [{ ...buildPool('dmz', '192.0.2.64/26', '2001:db8::100/120'), gateways }]
  const l2 = [buildL2Advertisement(['a'], { interfaces: spec.interfaces ?? [] })]
  return buildClusterState({ nodes: [buildNode('a')], pools, l2 }).model
}
