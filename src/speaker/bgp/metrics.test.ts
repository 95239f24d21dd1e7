// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  SAMPLE_BFD_SESSION,
  SAMPLE_PEER_STATS,
  SAMPLE_PEERS,
} from '../../../test/framework/builders/speaker/bgp-peers-fixture.ts'
import type { BgpPeerStatus } from '../../bgp/peer-config.ts'
import { MetricRegistry } from '../../lib/metric-registry.ts'
import { registerPeerMetrics } from './metrics.ts'
import type { BgpPeerStats } from './peer-stats.ts'

async function scrape(peerStats: Partial<BgpPeerStats> = {}): Promise<string[]> {
  const metrics = new MetricRegistry()
  registerPeerMetrics(metrics, { ...SAMPLE_PEER_STATS, ...peerStats })
  return (await metrics.render()).split('\n').filter((line) => line !== '' && !line.startsWith('#'))
}

const findNoPeer = () => undefined

/** The first peer of the fixture. Fails the tests if the fixture has none. */
const tor: BgpPeerStatus = SAMPLE_PEERS[0] ?? assert.fail()

test('BGP metrics label an IPv4 peer, an IPv6 peer in a VRF and an unnumbered peer', async () => {
  assert.deepEqual(
    (await scrape()).filter((line) => line.includes('bgp_session_up{')),
    [
      'metallb_bgp_session_up{peer="10.0.0.1:179"} 1',
      'metallb_bgp_session_up{peer="fd00::2:1790",vrf="red"} 0',
      'metallb_bgp_session_up{peer="eth1:179"} 0',
    ],
  )
})

test('BGP metrics export every counter and gauge of a session', async () => {
  const lines = (await scrape()).filter((line) => line.includes('bgp_') && line.includes('10.0.0.1'))
  assert.deepEqual(
    lines.map((line) => line.replace('metallb_bgp_', '').replace('{peer="10.0.0.1:179"}', '')),
    [
      'announced_prefixes_total 2',
      'failed_attempts 0',
      'keepalives_received 41',
      'keepalives_sent 40',
      'malformed_total 1',
      'notifications_received 0',
      'notifications_sent 1',
      'opens_received 1',
      'opens_sent 2',
      'pending_prefixes_total 1',
      'route_refresh_received 1',
      'route_refresh_sent 0',
      'session_down_events 1',
      'session_failures_total 4',
      'session_up 1',
      'session_up_events 2',
      'total_received 44',
      'total_sent 46',
      'update_errors_total 2',
      'updates_total 3',
      'updates_total_received 1',
    ],
  )
})

test('BGP metrics report no announced prefixes while a session is down', async () => {
  const down: BgpPeerStatus = { ...tor, session: { ...tor.session, state: 'OpenSent' } }
  const lines = await scrape({ peers: () => [down] })
  assert.ok(lines.includes('metallb_bgp_announced_prefixes_total{peer="10.0.0.1:179"} 0'))
})

test('BFD metrics label a peer by its address without a port', async () => {
  assert.deepEqual(
    (await scrape()).filter((line) => line.startsWith('metallb_bfd')),
    [
      'metallb_bfd_control_packet_input{peer="10.0.0.1"} 100',
      'metallb_bfd_control_packet_output{peer="10.0.0.1"} 101',
      'metallb_bfd_echo_packet_input{peer="10.0.0.1"} 3',
      'metallb_bfd_echo_packet_output{peer="10.0.0.1"} 4',
      'metallb_bfd_session_down_events{peer="10.0.0.1"} 1',
      'metallb_bfd_session_up_events{peer="10.0.0.1"} 2',
      'metallb_bfd_session_up{peer="10.0.0.1"} 1',
    ].toSorted((a, b) => (a.replace('{', ' ') < b.replace('{', ' ') ? -1 : 1)),
  )
})

test('BFD metrics label an unnumbered peer by its interface and report a Down session as 0', async () => {
  const session = { ...SAMPLE_BFD_SESSION, names: ['uplink'], address: 'fe80::1', link: 'eth1', state: 'Down' as const }
  assert.ok((await scrape({ bfd: () => [session] })).includes('metallb_bfd_session_up{peer="eth1"} 0'))
})

test('BGP and BFD metrics merge sessions with equal labels: counters are summed, and session_up requires both', async () => {
  const twin: BgpPeerStatus = { ...tor, name: 'twin', session: { ...tor.session, state: 'Idle' } }
  const lines = await scrape({
    peers: () => [tor, twin],
    bfd: () => [SAMPLE_BFD_SESSION, { ...SAMPLE_BFD_SESSION, state: 'Down' }],
  })
  const names = lines.map((line) => line.split(' ')[0])
  assert.equal(new Set(names).size, names.length)
  for (const line of [
    'metallb_bgp_session_up{peer="10.0.0.1:179"} 0',
    'metallb_bgp_updates_total{peer="10.0.0.1:179"} 6',
    'metallb_bfd_session_up{peer="10.0.0.1"} 0',
    'metallb_bfd_control_packet_input{peer="10.0.0.1"} 200',
  ]) {
    assert.ok(lines.includes(line), line)
  }
})

const scrapeBgp = async (view: BgpPeerStatus) =>
  (await scrape({ peers: () => [view] })).filter((line) => line.includes('bgp_'))

test('BGP metrics omit a peer whose sourceAddress the node never had, but include it if the address was lost', async () => {
  const dialBlocker = { reason: 'sourceAddressMissing', message: '' } as const
  const session = { ...tor.session, state: 'Idle' as const }
  const neverUp: BgpPeerStatus = {
    ...tor,
    dialBlocker,
    session: { ...session, counters: { ...session.counters, ups: 0 } },
  }
  assert.deepEqual(await scrapeBgp(neverUp), [])
  assert.ok(
    (await scrapeBgp({ ...tor, dialBlocker, session })).includes('metallb_bgp_session_up{peer="10.0.0.1:179"} 0'),
  )
  const waitingForBfd: BgpPeerStatus = { ...neverUp, dialBlocker: { reason: 'waitsForBfd', message: '' } }
  assert.ok((await scrapeBgp(waitingForBfd)).includes('metallb_bgp_session_up{peer="10.0.0.1:179"} 0'))
})

test('BGP metrics drop the series of a removed peer', async () => {
  let peers = SAMPLE_PEERS
  const metrics = new MetricRegistry()
  registerPeerMetrics(metrics, { ...SAMPLE_PEER_STATS, peers: () => peers, bfd: () => [] })
  assert.match(await metrics.render(), /10\.0\.0\.1/)
  peers = SAMPLE_PEERS.slice(1)
  assert.doesNotMatch(await metrics.render(), /10\.0\.0\.1/)
})

test('BGP metrics label the session of a deleted BGPPeer by its dialed address, or else by its name', async () => {
  assert.deepEqual(
    (await scrape({ configured: findNoPeer })).filter((line) => line.includes('bgp_session_up{')),
    [
      'metallb_bgp_session_up{peer="10.0.0.1:179"} 1',
      'metallb_bgp_session_up{peer="fd00::2:1790"} 0',
      'metallb_bgp_session_up{peer="uplink"} 0',
    ],
  )
})
