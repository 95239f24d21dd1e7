// SPDX-License-Identifier: Apache-2.0
/**
 * Tests version skew in the memberlist, as during an upgrade or rollback. The bytes are the node metadata of another
 * version: this version must keep parsing that of earlier versions and ignore fields that later versions add.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex } from '../../src/net/mac-and-hex.ts'
import { SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import { SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

const ANNOUNCING_META = '4d6201 01 0001 01'
const STARTING_META = '4d6201 01 0001 00'
/** What follows the flags in the metadata of a speaker of version 0.1.0 that runs without the BFD failure detector. */
const RELEASED_FIELDS = [
  '02 0005 302e312e30', // version
  '03 0002 0000', // bfdPort
  '08 0008 0123456789abcdef', // instanceId
  '09 0002 05dc', // mtu
  '15 0001 01', // prefersReady
  '1f 0001 01', // electionVersion
  '19 0001 00', // lastResort
  '0b 0004 180a0000', // networks
  '1e 0000', // liveBgpSessions
  '06 0006 020000000301', // macs
].join(' ')

const VERSIONS: Readonly<{ name: string; meta: string; announces: boolean }>[] = [
  { name: 'version 0.1.0', meta: `${ANNOUNCING_META} ${RELEASED_FIELDS}`, announces: true },
  { name: 'version 0.1.0 that is still starting', meta: `${STARTING_META} ${RELEASED_FIELDS}`, announces: false },
  {
    name: 'a later version with an unknown field and flag',
    meta: '4d6201 01 0001 81 02 0005 392e302e30 63 0003 616263',
    announces: true,
  },
  { name: 'a later version without BFD, instance ID or health check fields', meta: ANNOUNCING_META, announces: true },
]
for (const { name, meta, announces } of VERSIONS) {
  test(`a speaker of ${name} is ${announces ? 'also' : 'not yet'} a candidate in the Layer 2 election`, async () => {
    const cluster = new SimSpeakerCluster({ nodes: 3, services: 12 })
    await cluster.start([{}, {}])
    const other = await SimUpstreamSpeaker.join(cluster, 2, decodeHex(meta))
    await cluster.advance(3_000)
    const answering = cluster.ips.map((ip) => cluster.nodes.filter((node) => node.repliesToArp(ip)).length)
    const expected = cluster.ips.map((ip) => (announces && other.electOwner(ip) === other.name ? 0 : 1))
    assert.deepEqual(answering, expected)
    assert.ok(cluster.ips.some((ip) => other.electOwner(ip) === other.name))
  })
}
