// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import { MetricRegistry } from '../../lib/metric-registry.ts'
import type { AdminApiHandlers } from '../../server/admin-endpoints.ts'
import { openAdminSocket } from '../../server/admin-socket-server.ts'
import { createLocalAdminHandler } from '../../server/metrics-and-admin-handlers.ts'
import { formatMemberTables, type MembersResponse, printMembers } from './memberlist-debug.ts'

const RESPONSE: MembersResponse = {
  memberlistEnabled: true,
  settings: { bind: '192.0.2.1:7946', suspicionMult: 4 },
  members: [
    { ...buildMember('node-2', '2001:db8::2'), state: 'suspect', speaker: 'memberlist', bfd: '' },
    { ...buildMember('node-1', '192.0.2.1'), incarnation: 12 },
  ],
  leaders: [
    { ip: '2001:db8::9', service: 'default/six', leader: null },
    { ip: '192.0.2.100', service: 'default/web', leader: 'node-2' },
    { ip: '192.0.2.11', service: 'default/blog', leader: 'node-1' },
    { ip: '192.0.2.11', service: 'default/api', leader: 'node-1' },
  ],
}

function buildMember(name: string, address: string) {
  return {
    name,
    address,
    port: 7946,
    state: 'alive',
    incarnation: 1,
    speaker: 'metallb-ts 0.1.0',
    bfd: 'up',
  } as const
}

const PRINTED = `SETTINGS
  NAME           VALUE
  bind           192.0.2.1:7946
  suspicionMult  4

MEMBERS
  NAME    ADDRESS             STATE    INCARNATION  BFD  SPEAKER
  node-1  192.0.2.1:7946      alive    12           up   metallb-ts 0.1.0
  node-2  [2001:db8::2]:7946  suspect  1                 memberlist

LEADERS
  ADDRESS      SERVICE       LEADER
  192.0.2.11   default/api   node-1
  192.0.2.11   default/blog  node-1
  192.0.2.100  default/web   node-2
  2001:db8::9  default/six   <none>

`
const DISABLED_NOTICE = 'The memberlist is disabled: all nodes are assumed to run a speaker.\n\n'
const MEMBER_HEADER = '  NAME    ADDRESS    STATE  INCARNATION  BFD  SPEAKER\n'

const CASES: readonly Readonly<{ name: string; response: MembersResponse; expected: string }>[] = [
  { name: 'a response with a memberlist', response: RESPONSE, expected: PRINTED },
  {
    name: 'a response without a memberlist, listing the Nodes',
    response: {
      memberlistEnabled: false,
      settings: null,
      members: [
        { ...buildMember('node-2', ''), port: 0, state: '-', incarnation: 0, speaker: '', bfd: '' },
        { ...buildMember('node-1', '192.0.2.1'), port: 0, state: '-', incarnation: 0, speaker: '', bfd: '' },
      ],
      leaders: [],
    },
    expected: `${DISABLED_NOTICE}MEMBERS\n${MEMBER_HEADER}  node-1  192.0.2.1  -\n  node-2             -\n\nLEADERS\n  none\n\n`,
  },
]
for (const { name, response, expected } of CASES) {
  test(`the memberlist debug output renders its tables for ${name}`, () =>
    assert.equal(formatMemberTables(response).replaceAll(/ +$/gm, ''), expected))
}

test('formatMemberTables replaces terminal escape sequences in member names', () => {
  const text = formatMemberTables({
    memberlistEnabled: true,
    settings: null,
    members: [buildMember('\u001b[2Jnode', '192.0.2.1')],
    leaders: [],
  })
  assert.ok(text.includes('\u{fffd}[2Jnode'))
  assert.ok(!text.includes('\u001b'))
})

const scratch = mkdtempSync(join(tmpdir(), 'metallb-members-'))
after(() => rmSync(scratch, { recursive: true }))

const respondEmpty = () => ({})

/** Runs `work` while a fake speaker serves this `members` response on the local admin socket. */
async function withFakeSpeaker<T>(response: MembersResponse, component: string, work: () => Promise<T>): Promise<T> {
  const endpoints: AdminApiHandlers = {
    state: respondEmpty,
    plan: respondEmpty,
    peers: respondEmpty,
    history: respondEmpty,
    members: () => response,
  }
  const readable = { metrics: new MetricRegistry(), adminHandlers: () => endpoints }
  const location = { component: component, directory: { usable: true, path: scratch } } as const
  const socket = await openAdminSocket(location, createLocalAdminHandler(readable), createLog('none'))
  try {
    return await work()
  } finally {
    await socket?.close()
  }
}

test('printMembers prints the members of the local speaker, and fails if no speaker is running', async () => {
  const component = `test-${process.pid}`
  let text = ''
  await withFakeSpeaker(RESPONSE, component, () =>
    printMembers({ component: component, runDirectory: scratch }, (more) => (text += more)),
  )
  assert.equal(text, PRINTED)
  await assert.rejects(printMembers({ component: component, runDirectory: scratch }), (thrown) => {
    assert.ok(thrown instanceof OperationalError)
    assert.match(thrown.message, new RegExp(`^cannot reach a ${component} on this machine: `))
    return true
  })
})

const METALLB = join(import.meta.dirname, '../../../bin/metallb')

test('`metallb speaker --memberlist-debug` prints only the tables and exits, without requiring a node name', async () => {
  const argv = ['speaker', '--memberlist-debug', '--run-dir', scratch]
  const run = () => promisify(execFile)(METALLB, argv, { env: { ...process.env, METALLB_NODE_NAME: '' } })
  const { stdout, stderr } = await withFakeSpeaker(RESPONSE, 'speaker', run)
  assert.deepEqual([stdout, stderr], [PRINTED, ''])
})
