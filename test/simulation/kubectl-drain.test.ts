// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the output of `kubectl metallb drain` while speakers are slow to update their status. kubectl and sleep are
 * stubs, so no real time passes.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'

const SCRIPT = join(import.meta.dirname, '../../bin/kubectl-metallb')

/**
 * Stub of kubectl that replies from files. `turn-0` holds the status objects before the drain, and each sleep advances
 * to the next file, if there is one.
 */
const KUBECTL = `#!/bin/sh
cd "$(dirname "$0")"
case "$*" in
  annotate*) echo "$*" | sed 's/.*drain=//' >value; echo 1 >turn ;;
  *openConnections*) head -n 1 counts; [ "$(wc -l <counts)" -le 1 ] || sed -i 1d counts ;;
  *configurationstates*) [ ! -e value ] || printf '%s\\n' "$(cat says)" "$(cat id 2>/dev/null || cat value)" 'any message' ;;
  *servicel2statuses*) cat "turn-$(cat turn)" ;;
esac
`
const SLEEP = `#!/bin/sh
cd "$(dirname "$0")"
next=$(($(cat turn) + 1))
[ ! -e "turn-$next" ] || echo "$next" >turn
`

type StatusSnapshot = readonly string[]

const formatSnapshot = (snapshot: StatusSnapshot) => snapshot.map((each) => `layer2 ${each}\n`).join('')

/** `counts` holds the successive connection counts that the plugin reads, each as `forwardedConnections/openConnections`. */
type DrainSetup = Readonly<{
  says: string
  /** `status.drain.id`, if it is not the value of the annotation. */
  id?: string
  snapshots: readonly StatusSnapshot[]
  counts?: readonly string[]
  flags?: readonly string[]
}>

function runDrain({ says, id, snapshots, counts = ['/'], flags = [] }: DrainSetup) {
  const directory = createScratchDirectory('kubectl-drain')
  for (const [name, script] of Object.entries({ kubectl: KUBECTL, sleep: SLEEP }))
    writeFileSync(join(directory, name), script, { mode: 0o755 })
  const files = {
    turn: '0',
    says,
    ...(id !== undefined && { id }),
    counts: `${counts.join('\n')}\n`,
    ...Object.fromEntries(snapshots.map((snapshot, at) => [`turn-${at}`, formatSnapshot(snapshot)])),
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text)
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const { status, stdout, stderr } = spawnSync(SCRIPT, ['drain', 'n1', '--reason', 'a/b', ...flags], {
    env,
    encoding: 'utf8',
  })
  return { status, stderr, printed: `${stdout}${stderr}`.split('\n').slice(2, -1) }
}

/** The condition, and then `remaining`, `memberlistDisabled`, `layer2Services` and `bgpServices` of `status.drain`. */
const NOTHING = 'True|0|false||'
const INITIAL_STATUSES: StatusSnapshot = ['d/a n1', 'd/b n1', 'd/other n2']
const FIVE_STATUSES: StatusSnapshot = ['d/a n1', 'd/b n1', 'd/c n1', 'd/d n1', 'd/e n1']

/** Case name, the speaker's drain message, successive status objects, the exit status, and the expected output. */
const CASES: Readonly<{
  name: string
  says: string
  snapshots: readonly StatusSnapshot[]
  status: number
  printed: readonly string[]
}>[] = [
  {
    name: 'waits for successors that report one after the other',
    says: NOTHING,
    snapshots: [
      INITIAL_STATUSES,
      INITIAL_STATUSES,
      ['d/a n2', 'd/b n1', 'd/other n2'],
      ['d/other n2', 'd/a n2'],
      ['d/a n2', 'd/b n3'],
    ],
    status: 0,
    printed: ['moved  d/a (layer2): announced by n2', 'moved  d/b (layer2): announced by n3'],
  },
  {
    name: 'reports a Service whose successor does not report in time',
    says: NOTHING,
    snapshots: [INITIAL_STATUSES, ['d/a n2', 'd/b n1']],
    status: 0,
    printed: ['moved  d/a (layer2): announced by n2', 'moved  d/b (layer2): no other node has reported it yet'],
  },
  {
    name: 'distinguishes a Service that stays from a stale status that is not deleted yet',
    says: 'True|1|false|d/b|',
    snapshots: [INITIAL_STATUSES, INITIAL_STATUSES, ['d/a n1', 'd/a n2', 'd/b n1']],
    status: 1,
    printed: ['moved  d/a (layer2): announced by n2', 'stays  d/b (layer2): no other node can announce it'],
  },
  {
    name: "lists all Services that stay, even if the speaker's message omits some",
    says: 'True|4|false|d/a d/b d/c|',
    snapshots: [FIVE_STATUSES, FIVE_STATUSES, [...FIVE_STATUSES, 'd/e n2']],
    status: 1,
    printed: [
      ...['a', 'b', 'c', 'd'].map((name) => `stays  d/${name} (layer2): no other node can announce it`),
      'moved  d/e (layer2): announced by n2',
    ].toSorted(),
  },
  {
    name: 'reports that Layer 2 is not drained without a memberlist',
    says: 'True|2|true|d/a d/b|',
    snapshots: [INITIAL_STATUSES, INITIAL_STATUSES],
    status: 1,
    printed: ['a', 'b'].map((name) => `stays  d/${name} (layer2): Layer 2 is not drained without a member list`),
  },
]
for (const { name, says, snapshots, status, printed } of CASES) {
  test(`when handing a node's Services over to other nodes, kubectl metallb drain ${name}`, () => {
    assert.deepEqual(runDrain({ says, snapshots }), { status, printed, stderr: '' })
  })
}

test('kubectl metallb drain ignores the status left by an earlier drain of the node', () => {
  const { status, stderr } = runDrain({ says: NOTHING, id: 'earlier', snapshots: [[], []], flags: ['--timeout', '2'] })
  assert.match(stderr, /does not say that it is done/)
  assert.equal(status, 2)
})

test('kubectl metallb drain fails and asks for a CRD update if the API server prunes status.drain', () => {
  const { status, stderr } = runDrain({ says: 'True||||', id: '', snapshots: [[], []] })
  assert.match(stderr, /Update the CRDs/)
  assert.equal(status, 2)
})

const WAIT = ['--wait-for-connections', '3']
const CONNECTION_CASES = [
  { name: 'prints nothing about connections if forwarding is disabled', counts: ['/'], status: 0, output: /^$/ },
  {
    name: 'waits for the first count of open connections',
    counts: ['12/', '12/0'],
    status: 0,
    output: /^no open connection passes/,
  },
  {
    name: 'reports the number of open connections',
    counts: ['12/7'],
    status: 0,
    output: /^open connections .* n1, .*: 7\nTo wait for them/,
  },
  {
    name: 'does not treat a missing connection count as 0',
    counts: ['12/'],
    status: 0,
    output: /^the number .* is unknown/,
  },
  {
    name: 'waits until open connections end with --wait-for-connections',
    counts: ['12/7', '12/7', '12/2', '12/0'],
    flags: WAIT,
    status: 0,
    output: /^open .*: 7\nopen .*: 2\nno open connection passes through n1$/,
  },
  {
    name: 'fails if connections remain after --wait-for-connections',
    counts: ['12/7'],
    flags: WAIT,
    status: 1,
    output: /: 7\nthey have not ended within 3 s$/,
  },
  {
    name: 'rejects --wait-for-connections if forwarding is disabled',
    counts: ['/'],
    flags: WAIT,
    status: 2,
    output: /needs speaker.connectionMode=forward/,
  },
]
for (const { name, status, output, ...setup } of CONNECTION_CASES) {
  test(`with regard to forwarded connections, kubectl metallb drain ${name}`, () => {
    const result = runDrain({ says: NOTHING, snapshots: [[], []], ...setup })
    assert.match(result.printed.join('\n'), output)
    assert.equal(result.status, status)
  })
}

const SCRIPT_SOURCE = readFileSync(SCRIPT, 'utf8')
/** The shell functions and variables of the plugin with which `failover-test` evaluates its clients' results. */
const VERDICT_FUNCTIONS = [
  ...['clean', 'say', 'fail', 'evaluate'].map((name) => new RegExp(`^${name}\\(\\).*?^}$`, 'ms')),
  ...['UTF8', 'HIDDEN', 'UNREPORTED'].map((name) => new RegExp(`^${name}=.*?[')]$`, 'ms')),
].map((part) => part.exec(SCRIPT_SOURCE)?.[0] ?? '')
const CLEAN_RESULT = '900 connections, 0 failed, longest gap 40 ms'

/**
 * Case name, each client's last output line by node, the exit status, and the expected output. The Service moved to n2.
 */
const FAILOVER_TEST_CASES: readonly Readonly<{
  name: string
  clients: Readonly<Record<string, string>>
  status: number
  printed: RegExp
}>[] = [
  {
    name: 'uses the result of a client on a node that did not take over',
    clients: { n2: 'no route', n3: CLEAN_RESULT },
    status: 0,
    printed: /^n3: 900 connections/,
  },
  {
    name: "is inconclusive if the only client's node took over",
    clients: { n2: CLEAN_RESULT },
    status: 2,
    printed: /moved to the only node that could be the client; use --client/,
  },
  {
    name: 'fails if the longest gap exceeds the limit',
    clients: { n3: CLEAN_RESULT.replace('40', '1001') },
    status: 1,
    printed: /that is more than 1000 ms/,
  },
  {
    name: 'is inconclusive if the client produced no result',
    clients: { n3: 'no such program' },
    status: 2,
    printed: /the client could not measure/,
  },
]
for (const { name, clients, status, printed } of FAILOVER_TEST_CASES) {
  test(`when measuring a failover from a client, kubectl metallb failover-test ${name}`, () => {
    const files = createScratchDirectory('kubectl-evaluate')
    for (const [node, last] of Object.entries({ ...clients, '.drain': 'moved  d/a (layer2): announced by n2' })) {
      writeFileSync(join(files, node), `${last}\n`)
    }
    const script = [...VERDICT_FUNCTIONS, 'evaluate'].join('\n')
    const env = { ...process.env, files, after: 'n2', client: '', service: 'd/a', tested: 'n1', limit: '1000' }
    const ended = spawnSync('sh', ['-uc', script], { env, encoding: 'utf8' })
    assert.match(`${ended.stdout}${ended.stderr}`, printed)
    assert.equal(ended.status, status)
  })
}
