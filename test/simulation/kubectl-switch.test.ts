// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the decisions of `kubectl metallb fleet switch` for clusters a, b and c. kubectl is a stub whose clusters react
 * immediately; test/integration/apiserver/fleet-operations.long.test.ts uses real clusters, and `make fleet-demo` adds clients.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
/** Default values for the columns that the plugin's `rows` function returns after the cluster name. */
const DEFAULT_ROW = {
  key: 'd/shop',
  order: '',
  switched: '',
  drain: '',
  policy: 'failover',
  address: '',
  strict: '',
  endpoints: '2',
  drained: '',
  traffic: 'a',
  ttl: '',
  members: 'a=Up=,b=Up=,c=Up=,',
}
type Row = Partial<typeof DEFAULT_ROW>
/**
 * A GlobalService with per-cluster overrides in `in`. An override of null means that the cluster does not have the
 * object.
 */
type GlobalServiceStub = Row & Readonly<{ in?: Readonly<Record<string, Row | null>> }>

/**
 * Stub of kubectl. A cluster without a file is unreachable. Once the serving cluster a is annotated, all clusters
 * report that the target serves.
 */
const KUBECTL = `#!/bin/sh
cd "\${0%/*}"
cluster=a
case $1 in --context=*) cluster=\${1#*=}; shift ;; esac
[ -e "$cluster" ] || exit 1
for last; do case $last in --field-selector=*) only=/\${last##*=} ;; esac; done
case $* in
  annotate*)
    case $last in *=*) to=\${last#*=} ;; *) to='' ;; esac
    echo "$3 $cluster=$to" >>written
    for file in a b c; do
      awk -F '|' -v OFS='|' -v key="d/$3" -v at="$cluster" -v to="$to" '
        $2 == key && $1 == at { $4 = to; $10 = to == "" ? "" : "true" }
        $2 == key && at == "a" { $11 = to == "" ? "a" : to } 1' $file >new && mv new $file
    done ;;
  *go-template*) grep -F "\${only:-}|" "$cluster" || true ;;
  *status.cluster*) echo "$cluster" ;;
  *) echo moved ;;
esac
`

function runSwitch(commandLine: string, globals: readonly GlobalServiceStub[], unreachable = '') {
  const directory = createScratchDirectory('kubectl-switch')
  for (const cluster of ['a', 'b', 'c'].filter((name) => name !== unreachable)) {
    const lines = globals.flatMap(({ in: differences = {}, ...common }) => {
      const overrides = differences[cluster]
      return overrides === null
        ? []
        : `${[cluster, ...Object.values({ ...DEFAULT_ROW, ...common, ...overrides })].join('|')}\n`
    })
    writeFileSync(join(directory, cluster), lines.join(''))
  }
  writeFileSync(join(directory, 'kubectl'), KUBECTL, { mode: 0o755 })
  writeFileSync(join(directory, 'sleep'), '#!/bin/sh\necho "slept $1" >>"${0%/*}/written"\n', { mode: 0o755 })
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const args = [PLUGIN, 'fleet', 'switch', ...commandLine.split(' ')]
  const { status, stdout, stderr } = spawnSync('sh', args, { env, encoding: 'utf8' })
  const written = readFileSync(join(directory, 'written'), { encoding: 'utf8', flag: 'a+' })
  return { status, output: stdout + stderr, written: written.trim().replaceAll('\n', ', ') }
}

const SWITCHED_TO_B: GlobalServiceStub = {
  traffic: 'b',
  switched: 'b',
  drained: 'true',
  in: { b: { switched: '', drained: '' } },
}
const withMemberState = (b: string): GlobalServiceStub => ({ in: { c: { members: `a=Up=,b=${b},c=Up=,` } } })

/** Case name, arguments, the GlobalService, the expected start of the output, and an optional unreachable cluster. */
const PREVIEWS: readonly Readonly<{
  name: string
  commandLine: string
  global: GlobalServiceStub
  expected: string
  unreachable?: string
}>[] = [
  {
    name: 'shows a move to the target cluster',
    commandLine: '--to b',
    global: {},
    expected: 'move   d/shop: from a to b\n',
  },
  {
    name: 'warns of the gap for a strict GlobalService',
    commandLine: '--to b',
    global: { strict: 'true' },
    expected: 'move   d/shop: from a to b; no cluster serves in between',
  },
  {
    name: 'skips a GlobalService that is already switched to the target',
    commandLine: '--to b',
    global: SWITCHED_TO_B,
    expected: 'stays  d/shop: b serves already',
  },
  {
    name: 'pins a GlobalService that has already failed over to the target',
    commandLine: '--to b',
    global: { traffic: 'b' },
    expected: 'move   d/shop: b serves already, and goes on',
  },
  {
    name: 'moves back to the first cluster with --back',
    commandLine: '--back',
    global: SWITCHED_TO_B,
    expected: 'move   d/shop: from b to a',
  },
  {
    name: 'moves a weighted GlobalService back to all clusters with --back',
    commandLine: '--back',
    global: { ...SWITCHED_TO_B, policy: 'weighted' },
    expected: 'move   d/shop: from b to all its clusters',
  },
  {
    name: 'skips a GlobalService that is not switched with --back',
    commandLine: '--back',
    global: {},
    expected: 'stays  d/shop: it is not switched',
  },
  {
    name: 'skips a GlobalService whose switch-order is never',
    commandLine: '--to b',
    global: { order: 'never' },
    expected: 'stays  d/shop: its switch-order is never',
  },
  {
    name: 'moves a GlobalService whose switch-order is never if it is named',
    commandLine: '--to b d/shop',
    global: { order: 'never' },
    expected: 'move   d/shop',
  },
  {
    name: 'rejects a switch-order that is not a number',
    commandLine: '--to b',
    global: { order: 'first' },
    expected: 'cannot d/shop: its switch-order must be a whole number',
  },
  {
    name: 'skips a GlobalService of which the target is not a member',
    commandLine: '--to b',
    global: { members: 'a=Up=,c=Up=,' },
    expected: 'stays  d/shop: b is not one of its clusters',
  },
  {
    name: 'rejects a named GlobalService of which the target is not a member',
    commandLine: '--to b d/shop',
    global: { members: 'a=Up=,' },
    expected: 'cannot d/shop: b is not one of its clusters',
  },
  {
    name: 'rejects an unknown GlobalService',
    commandLine: '--to b d/shoe',
    global: {},
    expected: 'cannot d/shoe: no cluster has this GlobalService',
  },
  {
    name: 'rejects a drained target',
    commandLine: '--to b',
    global: { in: { b: { drain: 'true' } } },
    expected: 'cannot d/shop: b is drained',
  },
  {
    name: 'rejects a target whose health check fails from one cluster',
    commandLine: '--to b',
    global: withMemberState('Down='),
    expected: 'cannot d/shop: c sees b fail the health check',
  },
  {
    name: 'rejects a target whose state is unknown to one cluster',
    commandLine: '--to b',
    global: withMemberState('Unknown='),
    expected: 'cannot d/shop: c sees b not at all',
  },
  {
    name: 'rejects a target that has the address in no pool',
    commandLine: '--to b',
    global: withMemberState('Up=addressInNoPool'),
    expected: 'cannot d/shop: c reports addressInNoPool',
  },
  {
    name: 'accepts a target that cannot reach one of three Leases',
    commandLine: '--to b',
    global: withMemberState('Up=quorumAtRisk'),
    expected: 'move   d/shop',
  },
  {
    name: 'rejects a target without quorum',
    commandLine: '--to b',
    global: withMemberState('Up=noQuorum'),
    expected: 'cannot d/shop: c reports noQuorum',
  },
  {
    name: 'accepts a target with clock skew',
    commandLine: '--to b',
    global: withMemberState('Up=clockSkew'),
    expected: 'move   d/shop',
  },
  {
    name: 'accepts a GlobalService that is not applied in a third cluster',
    commandLine: '--to b',
    global: { members: 'a=Up=,b=Up=,c=Down=notApplied,', in: { c: null } },
    expected: 'move ',
  },
  {
    name: 'rejects the switch if a cluster is unreachable',
    commandLine: '--to b',
    global: {},
    expected: 'cannot d/shop: cluster c cannot be asked',
    unreachable: 'c',
  },
  {
    name: 'ignores an unreachable cluster named by --without',
    commandLine: '--to b --without c',
    global: {},
    expected: 'move   d/shop',
    unreachable: 'c',
  },
  {
    name: 'fails if the target is unreachable',
    commandLine: '--to b',
    global: {},
    expected: 'kubectl metallb: b does not lead to a cluster of the fleet',
    unreachable: 'b',
  },
  {
    name: 'fails without a target',
    commandLine: '--yes',
    global: {},
    expected: 'kubectl metallb: fleet switch: where to?',
  },
]

for (const { name, commandLine, global, expected, unreachable } of PREVIEWS) {
  test(`when previewing a move of traffic between clusters, fleet switch --dry-run ${name}`, () => {
    const { status, output, written } = runSwitch(`${commandLine} --dry-run`, [global], unreachable)
    assert.equal(output.slice(0, expected.length), expected, output)
    assert.deepEqual([status, written], [output.startsWith('kubectl') ? 2 : Number(output.startsWith('cannot')), ''])
  })
}

const THREE_SERVICES = [{ key: 'd/app', order: '10' }, { key: 'd/db', order: '-1', ttl: '7s' }, { order: '9' }]
const formatExpectedWrites = (name: string) => `${name} c=, ${name} b=c, ${name} a=c`

test('fleet switch moves GlobalServices in their switch-order, annotates the serving cluster last, and waits for the DNS TTL', () => {
  const { status, written } = runSwitch('--to c --yes', THREE_SERVICES)
  assert.deepEqual(
    [status, written],
    [0, [formatExpectedWrites('db'), 'slept 7', formatExpectedWrites('shop'), formatExpectedWrites('app')].join(', ')],
  )
})

test('fleet switch moves only the named GlobalServices, in the given order', () => {
  assert.equal(
    runSwitch('--to c d/app d/shop --yes', THREE_SERVICES).written,
    `${formatExpectedWrites('app')}, ${formatExpectedWrites('shop')}`,
  )
})

test('fleet switch moves no traffic if one of the GlobalServices cannot be moved to the target cluster', () => {
  const { status, written } = runSwitch('--to c --yes', [
    ...THREE_SERVICES,
    { key: 'd/last', order: '99', endpoints: '' },
  ])
  assert.deepEqual([status, written], [1, ''])
})

test('fleet switch rejects a GlobalService name that looks like a flag', () => {
  const { status, output, written } = runSwitch('--to c --yes', [{ key: 'd/--all' }])
  assert.match(output, /the name of a GlobalService is refused/)
  assert.deepEqual([status, written], [2, ''])
})
