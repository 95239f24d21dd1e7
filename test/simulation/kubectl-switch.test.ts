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
const PREVIEWS: readonly (readonly [string, string, GlobalServiceStub, string, string?])[] = [
  ['shows a move to the target cluster', '--to b', {}, 'move   d/shop: from a to b\n'],
  [
    'warns of the gap for a strict GlobalService',
    '--to b',
    { strict: 'true' },
    'move   d/shop: from a to b; no cluster serves in between',
  ],
  [
    'skips a GlobalService that is already switched to the target',
    '--to b',
    SWITCHED_TO_B,
    'stays  d/shop: b serves already',
  ],
  [
    'pins a GlobalService that has already failed over to the target',
    '--to b',
    { traffic: 'b' },
    'move   d/shop: b serves already, and goes on',
  ],
  ['moves back to the first cluster with --back', '--back', SWITCHED_TO_B, 'move   d/shop: from b to a'],
  [
    'moves a weighted GlobalService back to all clusters with --back',
    '--back',
    { ...SWITCHED_TO_B, policy: 'weighted' },
    'move   d/shop: from b to all its clusters',
  ],
  ['skips a GlobalService that is not switched with --back', '--back', {}, 'stays  d/shop: it is not switched'],
  [
    'skips a GlobalService whose switch-order is never',
    '--to b',
    { order: 'never' },
    'stays  d/shop: its switch-order is never',
  ],
  [
    'moves a GlobalService whose switch-order is never if it is named',
    '--to b d/shop',
    { order: 'never' },
    'move   d/shop',
  ],
  [
    'rejects a switch-order that is not a number',
    '--to b',
    { order: 'first' },
    'cannot d/shop: its switch-order must be a whole number',
  ],
  [
    'skips a GlobalService of which the target is not a member',
    '--to b',
    { members: 'a=Up=,c=Up=,' },
    'stays  d/shop: b is not one of its clusters',
  ],
  [
    'rejects a named GlobalService of which the target is not a member',
    '--to b d/shop',
    { members: 'a=Up=,' },
    'cannot d/shop: b is not one of its clusters',
  ],
  ['rejects an unknown GlobalService', '--to b d/shoe', {}, 'cannot d/shoe: no cluster has this GlobalService'],
  ['rejects a drained target', '--to b', { in: { b: { drain: 'true' } } }, 'cannot d/shop: b is drained'],
  [
    'rejects a target whose health check fails from one cluster',
    '--to b',
    withMemberState('Down='),
    'cannot d/shop: c sees b fail the health check',
  ],
  [
    'rejects a target whose state is unknown to one cluster',
    '--to b',
    withMemberState('Unknown='),
    'cannot d/shop: c sees b not at all',
  ],
  [
    'rejects a target that has the address in no pool',
    '--to b',
    withMemberState('Up=addressInNoPool'),
    'cannot d/shop: c reports addressInNoPool',
  ],
  [
    'accepts a target that cannot reach one of three Leases',
    '--to b',
    withMemberState('Up=quorumAtRisk'),
    'move   d/shop',
  ],
  ['rejects a target without quorum', '--to b', withMemberState('Up=noQuorum'), 'cannot d/shop: c reports noQuorum'],
  ['accepts a target with clock skew', '--to b', withMemberState('Up=clockSkew'), 'move   d/shop'],
  [
    'accepts a GlobalService that is not applied in a third cluster',
    '--to b',
    { members: 'a=Up=,b=Up=,c=Down=notApplied,', in: { c: null } },
    'move ',
  ],
  ['rejects the switch if a cluster is unreachable', '--to b', {}, 'cannot d/shop: cluster c cannot be asked', 'c'],
  ['ignores an unreachable cluster named by --without', '--to b --without c', {}, 'move   d/shop', 'c'],
  [
    'fails if the target is unreachable',
    '--to b',
    {},
    'kubectl metallb: b does not lead to a cluster of the fleet',
    'b',
  ],
  ['fails without a target', '--yes', {}, 'kubectl metallb: fleet switch: where to?'],
]

for (const [name, commandLine, global, expected, unreachable] of PREVIEWS) {
  test(`fleet switch --dry-run ${name}`, () => {
    const { status, output, written } = runSwitch(`${commandLine} --dry-run`, [global], unreachable)
    assert.equal(output.slice(0, expected.length), expected, output)
    assert.deepEqual([status, written], [output.startsWith('kubectl') ? 2 : Number(output.startsWith('cannot')), ''])
  })
}

const THREE_SERVICES = [{ key: 'd/app', order: '10' }, { key: 'd/db', order: '-1', ttl: '7s' }, { order: '9' }]
const formatExpectedWrites = (name: string) => `${name} c=, ${name} b=c, ${name} a=c`

test('fleet switch follows switch-order, annotates the serving cluster last, and waits for the DNS TTL', () => {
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

test('fleet switch moves nothing if one GlobalService cannot move', () => {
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
