// SPDX-License-Identifier: Apache-2.0
/**
 * What `kubectl metallb fleet switch` decides, for clusters a, b and c. kubectl is a stand-in whose clusters obey at once;
 * test/cluster/fleet-operations.long.test.ts has real ones, and `make fleet-demo` has clients.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
/** The columns of `rows` in the plugin, after that of the cluster. */
const ROW = {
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
type Row = Partial<typeof ROW>
/** A GlobalService, and what is different in single clusters; null: the cluster lacks it. */
type Global = Row & Readonly<{ in?: Readonly<Record<string, Row | null>> }>

/** A cluster without a file does not answer. Once a is annotated, which serves, all clusters say that the target serves. */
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

function run(words: string, globals: readonly Global[], lost = '') {
  const directory = scratchDirectory('kubectl-switch')
  for (const cluster of ['a', 'b', 'c'].filter((name) => name !== lost)) {
    const lines = globals.flatMap(({ in: differences = {}, ...common }) => {
      const own = differences[cluster]
      return own === null ? [] : `${[cluster, ...Object.values({ ...ROW, ...common, ...own })].join('|')}\n`
    })
    writeFileSync(join(directory, cluster), lines.join(''))
  }
  writeFileSync(join(directory, 'kubectl'), KUBECTL, { mode: 0o755 })
  writeFileSync(join(directory, 'sleep'), '#!/bin/sh\necho "slept $1" >>"${0%/*}/written"\n', { mode: 0o755 })
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const args = [PLUGIN, 'fleet', 'switch', ...words.split(' ')]
  const { status, stdout, stderr } = spawnSync('sh', args, { env, encoding: 'utf8' })
  const written = readFileSync(join(directory, 'written'), { encoding: 'utf8', flag: 'a+' })
  return { status, said: stdout + stderr, written: written.trim().replaceAll('\n', ', ') }
}

const AT_B: Global = { traffic: 'b', switched: 'b', drained: 'true', in: { b: { switched: '', drained: '' } } }
const seen = (b: string): Global => ({ in: { c: { members: `a=Up=,b=${b},c=Up=,` } } })

/** Name, arguments, the GlobalService, how the preview begins, and a cluster that is lost. */
const PREVIEWS: readonly (readonly [string, string, Global, string, string?])[] = [
  ['a move', '--to b', {}, 'move   d/shop: from a to b\n'],
  ['strict', '--to b', { strict: 'true' }, 'move   d/shop: from a to b; no cluster serves in between'],
  ['a second time', '--to b', AT_B, 'stays  d/shop: b serves already'],
  ['a failover is kept', '--to b', { traffic: 'b' }, 'move   d/shop: b serves already, and goes on'],
  ['back to the first', '--back', AT_B, 'move   d/shop: from b to a'],
  ['back to all', '--back', { ...AT_B, policy: 'weighted' }, 'move   d/shop: from b to all its clusters'],
  ['back without a switch', '--back', {}, 'stays  d/shop: it is not switched'],
  ['never', '--to b', { order: 'never' }, 'stays  d/shop: its switch-order is never'],
  ['never, but named', '--to b d/shop', { order: 'never' }, 'move   d/shop'],
  ['an order that is none', '--to b', { order: 'first' }, 'cannot d/shop: its switch-order must be a whole number'],
  ['no member', '--to b', { members: 'a=Up=,c=Up=,' }, 'stays  d/shop: b is not one of its clusters'],
  ['no member, but named', '--to b d/shop', { members: 'a=Up=,' }, 'cannot d/shop: b is not one of its clusters'],
  ['a wrong name', '--to b d/shoe', {}, 'cannot d/shoe: no cluster has this GlobalService'],
  ['a drained target', '--to b', { in: { b: { drain: 'true' } } }, 'cannot d/shop: b is drained'],
  ['a target that one sees fail', '--to b', seen('Down='), 'cannot d/shop: c sees b fail the health check'],
  ['a target that one does not see', '--to b', seen('Unknown='), 'cannot d/shop: c sees b not at all'],
  ['a target without the address', '--to b', seen('Up=addressInNoPool'), 'cannot d/shop: c reports addressInNoPool'],
  ['a target that lacks one of three Leases', '--to b', seen('Up=quorumAtRisk'), 'move   d/shop'],
  ['a target that lacks two', '--to b', seen('Up=noQuorum'), 'cannot d/shop: c reports noQuorum'],
  ['a wrong clock', '--to b', seen('Up=clocksDiffer'), 'move   d/shop'],
  ['a member that lacks it', '--to b', { members: 'a=Up=,b=Up=,c=Down=notApplied,', in: { c: null } }, 'move '],
  ['a lost cluster', '--to b', {}, 'cannot d/shop: cluster c cannot be asked', 'c'],
  ['a lost cluster is left out', '--to b --without c', {}, 'move   d/shop', 'c'],
  ['a lost target', '--to b', {}, 'kubectl metallb: b does not lead to a cluster of the fleet', 'b'],
  ['no target', '--yes', {}, 'kubectl metallb: fleet switch: where to?'],
]

for (const [name, words, global, expected, lost] of PREVIEWS) {
  test(`the preview: ${name}`, () => {
    const { status, said, written } = run(`${words} --dry-run`, [global], lost)
    assert.equal(said.slice(0, expected.length), expected, said)
    assert.deepEqual([status, written], [said.startsWith('kubectl') ? 2 : Number(said.startsWith('cannot')), ''])
  })
}

const THREE = [{ key: 'd/app', order: '10' }, { key: 'd/db', order: '-1', ttl: '7s' }, { order: '9' }]
const moves = (name: string) => `${name} c=, ${name} b=c, ${name} a=c`

test('all move by their switch-order, the cluster that serves is told last, and resolvers get their time', () => {
  const { status, written } = run('--to c --yes', THREE)
  assert.deepEqual([status, written], [0, [moves('db'), 'slept 7', moves('shop'), moves('app')].join(', ')])
})

test('those that are named move in that order, and no others', () => {
  assert.equal(run('--to c d/app d/shop --yes', THREE).written, `${moves('app')}, ${moves('shop')}`)
})

test('if one cannot move, none does', () => {
  const { status, written } = run('--to c --yes', [...THREE, { key: 'd/last', order: '99', endpoints: '' }])
  assert.deepEqual([status, written], [1, ''])
})

test('the name of a GlobalService does not become a flag', () => {
  const { status, said, written } = run('--to c --yes', [{ key: 'd/--all' }])
  assert.match(said, /the name of a GlobalService is refused/)
  assert.deepEqual([status, written], [2, ''])
})
