// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseNeighborEvent } from './neighbor-monitor.ts'

const MAC = '02:00:00:00:00:12'

// Sample output of iproute2 6.1.
const CASES: [string, string, { ip: string; mac: string; state: string } | undefined][] = [
  [
    'parseNeighborEvent parses a REACHABLE entry (ARP reply)',
    `192.0.2.1 dev eth0 lladdr ${MAC} REACHABLE`,
    { ip: '192.0.2.1', mac: MAC, state: 'REACHABLE' },
  ],
  [
    'parseNeighborEvent parses a STALE entry (gratuitous ARP)',
    `192.0.2.1 dev eth0 lladdr ${MAC} STALE `,
    { ip: '192.0.2.1', mac: MAC, state: 'STALE' },
  ],
  [
    'parseNeighborEvent parses a FAILED entry without a MAC address',
    '192.0.2.1 dev eth0  FAILED',
    { ip: '192.0.2.1', mac: '', state: 'FAILED' },
  ],
  [
    'parseNeighborEvent parses a deleted entry',
    `Deleted 192.0.2.1 dev eth0 lladdr ${MAC} STALE`,
    { ip: '192.0.2.1', mac: MAC, state: 'DELETED' },
  ],
  [
    'parseNeighborEvent parses an entry with the router flag',
    `192.0.2.1 dev eth0 lladdr ${MAC} router STALE`,
    { ip: '192.0.2.1', mac: MAC, state: 'STALE' },
  ],
  ['parseNeighborEvent ignores an IPv6 entry', `fe80::1 dev eth0 lladdr ${MAC} REACHABLE`, undefined],
  ['parseNeighborEvent ignores an empty line', '', undefined],
]
for (const [name, line, event] of CASES) {
  test(name, () => assert.deepEqual(parseNeighborEvent(line, 7), event && { ...event, atMs: 7 }))
}
