// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeRow } from '../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import type { BgpSessionStatusRow, ServiceStatusRow, StatusResponse } from '../diagnostics/status-response.ts'
import { buildTopology, type Topology } from './topology.ts'

const buildServiceRow = (service: string, ip: string, announcers: ServiceStatusRow['announcers']): ServiceStatusRow => {
  const state = 'Announced'
  return { service, state, addresses: [ip], pool: 'lan', code: null, message: '', since: null, announcers }
}
const buildSessionRow = (name: string, state: BgpSessionStatusRow['state']): BgpSessionStatusRow => {
  return { node: name, peer: 'tor', router: '10.0.0.1', vrf: '', state, bfd: 'N/A', message: '' }
}
const STATUS: StatusResponse = {
  at: '',
  version: '',
  isLeader: true,
  leader: null,
  configured: true,
  staleConfig: [],
  warnings: [],
  findings: [],
  unchecked: [],
  nodes: [buildNodeRow('n2', { ready: false }), buildNodeRow('n1')],
  pools: [],
  services: [
    buildServiceRow('a/web', '192.0.2.1', [{ node: 'n1', protocol: 'layer2' }]),
    buildServiceRow('a/shop', '192.0.2.2', [
      { node: 'n1', protocol: 'bgp' },
      { node: 'n2', protocol: 'bgp' },
    ]),
  ],
  sessions: [buildSessionRow('n2', 'Active'), buildSessionRow('n1', 'Established')],
  conflicts: [],
  globalServices: [],
}

/** Formats edges by the titles of their vertices, with `*` for highlighted edges and `!` for edges that are down. */
function formatEdges({ routers, nodes, addresses, links }: Topology): string[] {
  return [
    ...links[0].map((link) => ({ ...link, a: routers[link.from]?.title, b: nodes[link.to]?.title })),
    ...links[1].map((link) => ({ ...link, a: nodes[link.from]?.title, b: addresses[link.to]?.title })),
  ]
    .map(({ a, b, isHighlighted, isUp }) => `${a}-${b}${isHighlighted ? '*' : ''}${isUp ? '' : '!'}`)
    .toSorted()
}

const CASES: Readonly<{ description: string; kind: string; name: string; expected: string[] }>[] = [
  {
    description: 'nothing',
    kind: '',
    name: '',
    expected: ['Layer 2-n1', 'Layer 2-n2', 'n1-192.0.2.1', 'n1-192.0.2.2', 'n2-192.0.2.2', 'tor-n1', 'tor-n2!'],
  },
  {
    description: 'a Layer 2 Service',
    kind: 'service',
    name: 'a/web',
    expected: ['Layer 2-n1*', 'Layer 2-n2', 'n1-192.0.2.1*', 'n1-192.0.2.2', 'n2-192.0.2.2', 'tor-n1', 'tor-n2!'],
  },
  {
    description: 'a BGP Service with one session down',
    kind: 'service',
    name: 'a/shop',
    expected: ['Layer 2-n1', 'Layer 2-n2', 'n1-192.0.2.1', 'n1-192.0.2.2*', 'n2-192.0.2.2*', 'tor-n1*', 'tor-n2!'],
  },
  {
    description: 'a router',
    kind: 'peer',
    name: 'tor',
    expected: ['Layer 2-n1', 'Layer 2-n2', 'n1-192.0.2.1', 'n1-192.0.2.2', 'n2-192.0.2.2', 'tor-n1*', 'tor-n2*!'],
  },
]
for (const { description, kind, name, expected } of CASES) {
  test(`the UI's topology map highlights the expected edges when ${description} is selected`, () =>
    assert.deepEqual(formatEdges(buildTopology(STATUS, { kind, name })), expected))
}

test("the UI's topology map keeps the node order when a node is lost and labels that node", () => {
  const { nodes } = buildTopology(STATUS, { kind: '', name: '' })
  assert.deepEqual(
    nodes.map(({ title, subtitle, tone }) => [title, subtitle, tone]),
    [
      ['n1', 'announces 2 Services', 'fine'],
      ['n2', 'not reporting', 'bad'],
    ],
  )
})

test("the UI's topology map keeps the lost node and the selected Service's path visible among 1,000 nodes and Services", () => {
  const names = Array.from({ length: 1000 }, (_, index) => `n${index}`)
  const services = names.map((name, index) => {
    return buildServiceRow(`a/s${index}`, `10.0.${index >> 8}.${index & 255}`, [{ node: name, protocol: 'layer2' }])
  })
  const nodes = names.map((name) => buildNodeRow(name, { ready: name !== 'n700' }))
  const map = buildTopology({ ...STATUS, nodes, services, sessions: [] }, { kind: 'service', name: 'a/s900' })
  const titles = map.nodes.map(({ title }) => title)
  assert.deepEqual(titles.slice(-3), ['n700', 'n900', '985 more'])
  assert.deepEqual(
    map.addresses.map(({ title }) => title),
    ['10.0.3.132', 'pool lan'],
  )
  assert.deepEqual(
    formatEdges(map).filter((link) => link.includes('*')),
    ['Layer 2-n900*', 'n900-10.0.3.132*'],
  )
})

test("the UI's topology map labels the vertex that stands for the omitted addresses", () => {
  const services = Array.from({ length: 20 }, (_, index) => ({
    ...buildServiceRow(`a/s${index}`, `10.0.0.${index}`, [{ node: 'n1', protocol: 'layer2' }]),
    pool: `pool-${index}`,
  }))
  const rest = buildTopology({ ...STATUS, services }, { kind: '', name: '' }).addresses.at(-1)
  assert.deepEqual([rest?.title, rest?.subtitle], ['5 more', 'addresses'])
})

test("the UI's topology map labels a node that does not answer the other speakers", () => {
  const status = { ...STATUS, nodes: [buildNodeRow('n1', { unresponsive: true })] }
  const { nodes } = buildTopology(status, { kind: '', name: '' })
  assert.partialDeepStrictEqual(nodes, [{ title: 'n1', subtitle: 'does not answer', tone: 'bad' }])
})

test("the UI's topology map counts a Service once if a node announces it with both protocols", () => {
  const announcers = (['layer2', 'bgp'] as const).map((protocol) => ({ node: 'n1', protocol }))
  const status = { ...STATUS, services: [buildServiceRow('a/web', '192.0.2.1', announcers)] }
  assert.equal(buildTopology(status, { kind: '', name: '' }).nodes[0]?.subtitle, 'announces 1 Service')
})
