// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `kubectl metallb revert-to-metallb` when a node does not recover. kubectl and Helm are stubs; the e2e tests use
 * the real ones, with FRR and routers.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')

/**
 * Stub of kubectl for two nodes with FRR in the speaker Pods. Before the revert, each node had two routers with routes,
 * one without routes, and one that was down.
 */
const KUBECTL = `#!/bin/sh
cd "$(dirname "$0")"
case "$*" in
  'get daemonsets'*) echo 'speaker speaker frr ' ;;
  'get daemonset'*) echo "OnDelete|2|$(cat waiting)|" ;;
  'get pods'*)
    for node in n1 n2; do
      case "$*" in *nodeName=$node* | *metallb-system\\ -o*) ;; *) continue ;; esac
      if grep -q "old-$node" done; then echo "speaker new-$node $node 2 True"; else echo "speaker old-$node $node 1 True"; fi
    done ;;
  *servicebgpstatuses*) echo 'to a b down' ;;
  *bgpsessionstates*) printf '%s\\n' 'Established a' 'Established b' 'Established unused' 'Active down' ;;
  annotate*) echo "$*" | sed -n 's/.*revert-to-metallb=//p' >waiting ;;
  delete*) echo "delete $3" >>done ;;
  exec*) cat summary ;;
esac
`
const HELM = `#!/bin/sh
cd "$(dirname "$0")"
shift 2
if [ "$1" = get ]; then echo 'APPLY_METHOD: client-side apply'; else echo "$*" >>done; fi
`

/**
 * Formats FRR's `show bgp summary` for both address families, with the given State/PfxRcd and PfxSnt columns for router
 * b.
 */
function formatFrrSummary(routerState: string): string {
  const table = `BGP router identifier 192.0.2.11, local AS number 64500 vrf-id 0
Neighbor  V    AS MsgRcvd MsgSent TblVer InQ OutQ  Up/Down State/PfxRcd PfxSnt Desc
192.0.2.1 4 64501       5       6      0   0    0 00:00:09            0      1 N/A
192.0.2.2 4 64501       5       6      0   0    0 00:00:09 ${routerState} N/A
`
  return table + table
}

test('revert-to-metallb stops at a node that has not sent routes to every router, and resumes once it has', () => {
  const directory = createScratchDirectory('kubectl-revert-to-metallb')
  for (const [name, text] of Object.entries({ kubectl: KUBECTL, helm: HELM, done: '', waiting: '' })) {
    writeFileSync(join(directory, name), text, { mode: 0o755 })
  }
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const runRevert = (routerState: string) => {
    writeFileSync(join(directory, 'summary'), formatFrrSummary(routerState))
    return spawnSync(PLUGIN, 'revert-to-metallb lb chart -f old --within 0'.split(' '), { env, encoding: 'utf8' })
  }
  for (const routerState of ['Active 0', '0 0']) {
    const { status, stderr } = runRevert(routerState)
    assert.match(stderr, /^kubectl metallb: n1 is not back after 0 s: its FRR has sent routes to 1 of 2 routers\. /)
    assert.equal(status, 2)
  }
  assert.equal(runRevert('(Policy) 3').status, 0)
  const upgrade = 'upgrade lb chart -f old --reset-values'
  const onDeleteUpgrade = `${upgrade} --set speaker.updateStrategy.type=OnDelete`
  const done = readFileSync(join(directory, 'done'), 'utf8').trimEnd().split('\n')
  assert.deepEqual(done, [onDeleteUpgrade, 'delete old-n1', onDeleteUpgrade, onDeleteUpgrade, 'delete old-n2', upgrade])
})

for (const { args, expectedError } of [
  { args: 'lb chart', expectedError: /the values for MetalLB are missing/ },
  { args: 'lb chart -f old --wait', expectedError: /leave out --wait/ },
  { args: '--within', expectedError: /--within needs a whole number/ },
] as const) {
  test(`revert-to-metallb rejects the arguments ${args}`, () => {
    const { status, stderr } = spawnSync(PLUGIN, ['revert-to-metallb', ...args.split(' ')], { encoding: 'utf8' })
    assert.match(stderr, expectedError)
    assert.equal(status, 2)
  })
}
