// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../../net/ip.ts'
import { parseCidr } from '../../../net/prefix.ts'
import { AddressUsageTracker, chooseControlAddresses, FIRST_START_TIMING, MIGRATION_TIMING } from './address-usage.ts'

const FREE = { state: 'free' }
const USED = { state: 'used', holder: 'host', isLocal: false }
const PROXY = { router: ['vip', 'one', 'two'] }

/** `replies` has the addresses for which each MAC address answers, and `silence` counts the later, unanswered probes. */
type Case = Readonly<{
  name: string
  replies?: Readonly<Record<string, readonly string[]>>
  localInterface?: string
  controls?: readonly string[]
  silence?: number
  isMigrating?: boolean
  expected: object
}>

const CASES: readonly Case[] = [
  { name: 'needs four probes', silence: 2, expected: { state: 'checking' } },
  { name: 'finds an unused address', expected: FREE },
  { name: 'finds a host', replies: { host: ['vip'] }, expected: USED },
  { name: 'ignores replies for other addresses', replies: { host: ['one', 'other'] }, expected: FREE },
  { name: 'waits for a rebooting host', replies: { host: ['vip'] }, silence: 119, expected: USED },
  { name: 'forgets a host after a minute', replies: { host: ['vip'] }, silence: 120, expected: FREE },
  { name: 'ignores proxy ARP', replies: PROXY, expected: FREE },
  { name: 'finds a host beside proxy ARP', replies: { host: ['vip'], ...PROXY }, expected: USED },
  { name: 'does not mistake a peer for proxy ARP', replies: { host: ['vip', 'one', 'one'] }, expected: USED },
  { name: 'finds a host without control addresses', replies: { host: ['vip'] }, controls: [], expected: USED },
  {
    name: 'finds a peer that has the only control address',
    replies: { host: ['vip', 'one'] },
    controls: ['one'],
    expected: USED,
  },
  { name: 'finds a local interface', localInterface: 'eth0', expected: { ...USED, holder: 'eth0', isLocal: true } },
  { name: 'tolerates one lost reply', replies: { host: ['vip'] }, isMigrating: true, silence: 1, expected: USED },
  { name: 'takes over after two probes', replies: { host: ['vip'] }, isMigrating: true, silence: 2, expected: FREE },
]
for (const { name, replies = {}, localInterface, controls, silence = 3, isMigrating, expected } of CASES) {
  test(`AddressUsageTracker ${name}${isMigrating ? ' in a migration' : ''}`, () => {
    const timing = isMigrating ? MIGRATION_TIMING : FIRST_START_TIMING
    const tracker = new AddressUsageTracker(timing, 'vip', controls ?? ['one', 'two'])
    for (let count = isMigrating ? timing.initialProbes : 1; count > 0; count--) tracker.recordProbe()
    for (const [mac, ips] of Object.entries(replies)) for (const ip of ips) tracker.recordReply({ ip, mac })
    if (localInterface) tracker.recordLocalInterface(localInterface)
    for (let count = silence; count > 0; count--) tracker.recordProbe()
    assert.deepEqual(tracker.usage, expected)
  })
}

const parseAll = (texts: string) => texts.split(' ').flatMap((text) => parseIp(text) ?? [])

for (const { network, peers, excluded, expected } of [
  {
    network: '10.0.0.0/24',
    peers: '10.0.0.11 10.0.0.12 10.0.0.13 10.0.0.14',
    excluded: '10.0.0.36 10.0.0.11',
    expected: '10.0.0.12 10.0.0.13 10.0.0.218 10.0.0.109',
  },
  {
    network: '10.0.0.0/29',
    peers: '10.9.0.1',
    excluded: '10.0.0.1 10.0.0.2',
    expected: '10.0.0.6 10.0.0.3 10.0.0.5 10.0.0.4',
  },
  { network: '10.0.0.0/30', peers: '10.0.0.2', excluded: '10.0.0.1 10.0.0.2', expected: '' },
  { network: 'fd00::/126', peers: 'fd00::2 fd00::3', excluded: 'fd00::1 fd00::2', expected: 'fd00::3' },
]) {
  test(`chooseControlAddresses chooses addresses of other hosts in ${network}`, () => {
    const cidr = parseCidr(network) ?? assert.fail(network)
    assert.equal(chooseControlAddresses(cidr, parseAll(peers), parseAll(excluded)).join(' '), expected)
  })
}
