// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../../net/ip.ts'
import { buildHaproxyCommands, parseHaproxyBackends } from './haproxy-backend.ts'

/** Header line of the response to `show servers state` in HAProxy 2.6. */
const COLUMNS =
  '# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight srv_iweight srv_time_since_last_change srv_check_status srv_check_result srv_check_health srv_check_state srv_agent_state bk_f_forced_id srv_f_forced_id srv_fqdn srv_port srvrecord srv_use_ssl srv_check_port srv_check_addr srv_agent_addr srv_agent_port'
const BITS = { used: 4, empty: 5, draining: 12 }

/**
 * Formats a response to `show servers state`. Each slot is `server address port weight state`, as in `active1 192.0.2.1
 * 80 1 used`.
 */
function formatServerState(backend: string, ...slots: readonly string[]): string {
  const lines = slots.map((slot, index) => {
    const [server, address, port, weight, use] = slot.split(' ')
    const bits = Object.entries(BITS).find(([name]) => name === use)?.[1]
    return `2 ${backend} ${index + 1} ${server} ${address} 2 ${bits} ${weight} 1 0 1 0 2 6 0 0 0 - ${port} - 0 0 - - 0`
  })
  return ['1', COLUMNS, ...lines, '', ''].join('\n')
}

const EMPTY = ['active1', 'active2', 'active3', 'backup1', 'backup2', 'backup3'].map(
  (name) => `${name} 0.0.0.0 80 1 empty`,
)
const FILLED = [
  'active1 192.0.2.1 80 1 used',
  'active2 0.0.0.0 80 1 empty',
  'active3 0.0.0.0 80 1 empty',
  'backup1 192.0.2.2 80 1 used',
  'backup2 192.0.2.3 80 1 used',
  'backup3 0.0.0.0 80 1 empty',
]

/**
 * Parses targets written as `a70 c | b`: serving clusters with their weights, then the backups. The address of cluster
 * b ends in 2.
 */
function parseTargets(text: string) {
  const [serving = '', backups = ''] = text.split('|').map((part) => part.trim())
  const targets = [serving, backups].flatMap((part, index) => {
    return [...part.matchAll(/([abc])(\d*)/g)].map(([, cluster = '', weight]) => {
      const ip = parseIp(`192.0.2.${'abc'.indexOf(cluster) + 1}`)
      assert.ok(ip)
      return { cluster, ips: [ip], weight: Number(weight || 1), isServing: index === 0 }
    })
  })
  return { members: ['a', 'b', 'c'], targets }
}

const CASES: readonly Readonly<{ name: string; slots: readonly string[]; targets: string; commands: string[] }>[] = [
  {
    name: 'buildHaproxyCommands enables all slots of a newly started HAProxy and disables the waiting slot',
    slots: [...EMPTY, 'waiting 127.0.0.1 1 1 used'],
    targets: 'a | b c',
    commands: [
      'active1 addr 192.0.2.1 port 80',
      'active1 state ready',
      'backup1 addr 192.0.2.2 port 80',
      'backup1 state ready',
      'backup2 addr 192.0.2.3 port 80',
      'backup2 state ready',
      'waiting state maint',
    ],
  },
  {
    name: 'buildHaproxyCommands returns no commands when the backend is up to date',
    slots: FILLED,
    targets: 'a | b c',
    commands: [],
  },
  {
    name: 'buildHaproxyCommands disables a failed cluster first and then promotes the first backup',
    slots: FILLED,
    targets: 'b | c a',
    commands: [
      'active1 state maint',
      'active2 addr 192.0.2.2 port 80',
      'active2 state ready',
      'backup1 addr 192.0.2.3 port 80',
      'backup1 health up',
      'backup2 addr 192.0.2.1 port 80',
      'backup2 health up',
    ],
  },
  {
    name: 'buildHaproxyCommands sets the weights of the serving clusters',
    slots: FILLED.map((slot) => slot.replace('active2 0.0.0.0', 'active2 192.0.2.2')),
    targets: 'a70 b20 | c',
    commands: [
      'backup2 state maint',
      'active1 weight 70',
      'active2 weight 20',
      'active2 state ready',
      'backup1 addr 192.0.2.3 port 80',
      'backup1 health up',
    ],
  },
  {
    name: "buildHaproxyCommands scales down weights above HAProxy's maximum of 256",
    slots: FILLED,
    targets: 'a1000 | b c',
    commands: ['active1 weight 256'],
  },
  {
    name: 'buildHaproxyCommands enables the new cluster before it disables the only active one',
    slots: FILLED.filter((slot) => slot.startsWith('active')),
    targets: 'c |',
    commands: ['active3 addr 192.0.2.3 port 80', 'active3 state ready', 'active1 state maint'],
  },
  {
    name: 'buildHaproxyCommands re-enables a slot that an operator has drained',
    slots: [FILLED[0]?.replace('used', 'draining') ?? ''],
    targets: 'a |',
    commands: ['active1 state ready'],
  },
  {
    name: 'buildHaproxyCommands leaves the backend unchanged when no address is known',
    slots: FILLED,
    targets: '|',
    commands: [],
  },
]
for (const { name, slots, targets, commands } of CASES) {
  test(name, () => {
    const [port] = parseHaproxyBackends(formatServerState('80:default:shop', ...slots)) ?? []
    assert.ok(port)
    assert.deepEqual(
      buildHaproxyCommands(port, parseTargets(targets)),
      commands.map((command) => `set server 80:default:shop/${command}`),
    )
  })
}

const NAMES: readonly Readonly<{ backend: string; service: string | undefined; targetPort?: number }>[] = [
  { backend: '80:default:shop', service: 'default/shop', targetPort: 80 },
  { backend: '443:web:shop.v2:8443', service: 'web/shop.v2', targetPort: 8443 },
  { backend: 'statistics', service: undefined },
]
for (const { backend, service, targetPort } of NAMES) {
  test(`parseHaproxyBackends maps the backend ${backend} to the GlobalService ${service}`, () => {
    const ports = parseHaproxyBackends(formatServerState(backend, ...EMPTY))
    assert.deepEqual(
      ports?.map((port) => [port.service, port.targetPort]),
      service === undefined ? [] : [[service, targetPort]],
    )
  })
}

test('parseHaproxyBackends returns null for a response that is not a server state dump', () => {
  assert.equal(parseHaproxyBackends('Permission denied\n'), null)
})
