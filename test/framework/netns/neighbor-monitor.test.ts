// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseNeighborEvent } from './neighbor-monitor.ts'

const MAC = '02:00:00:00:00:12'

// Sample output of iproute2 6.1.
const CASES: Readonly<{ name: string; line: string; event: { ip: string; mac: string; state: string } | undefined }>[] =
  [
    {
      name: 'parseNeighborEvent parses a REACHABLE entry (ARP reply)',
      line: `192.0.2.1 dev eth0 lladdr ${MAC} REACHABLE`,
      event: { ip: '192.0.2.1', mac: MAC, state: 'REACHABLE' },
    },
    {
      name: 'parseNeighborEvent parses a STALE entry (gratuitous ARP)',
      line: `192.0.2.1 dev eth0 lladdr ${MAC} STALE `,
      event: { ip: '192.0.2.1', mac: MAC, state: 'STALE' },
    },
    {
      name: 'parseNeighborEvent parses a FAILED entry without a MAC address',
      line: '192.0.2.1 dev eth0  FAILED',
      event: { ip: '192.0.2.1', mac: '', state: 'FAILED' },
    },
    {
      name: 'parseNeighborEvent parses a deleted entry',
      line: `Deleted 192.0.2.1 dev eth0 lladdr ${MAC} STALE`,
      event: { ip: '192.0.2.1', mac: MAC, state: 'DELETED' },
    },
    {
      name: 'parseNeighborEvent parses an entry with the router flag',
      line: `192.0.2.1 dev eth0 lladdr ${MAC} router STALE`,
      event: { ip: '192.0.2.1', mac: MAC, state: 'STALE' },
    },
    {
      name: 'parseNeighborEvent ignores an IPv6 entry',
      line: `fe80::1 dev eth0 lladdr ${MAC} REACHABLE`,
      event: undefined,
    },
    { name: 'parseNeighborEvent ignores an empty line', line: '', event: undefined },
  ]
for (const { name, line, event } of CASES) {
  test(name, () => assert.deepEqual(parseNeighborEvent(line, 7), event && { ...event, atMs: 7 }))
}
