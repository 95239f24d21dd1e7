// SPDX-License-Identifier: Apache-2.0
/**
 * Golden tests of the output contract of `metallb simulate`. contract/ holds small manifests and the complete JSON
 * output that each case must produce.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseJsonLossless, runSimulate } from './run-simulate.ts'

process.chdir(join(import.meta.dirname, 'contract'))

/** The guarantee under test, the name of the golden file, the arguments, and the exit status. */
const CASES: readonly (readonly [string, string, string, 0 | 1])[] = [
  [
    'handles namespaces, Lists, ignored kinds and unbounded counters, prints canonical JSON, and exits 1 on an allocation error',
    'allocation',
    'allocation.yaml',
    1,
  ],
  [
    'honors existing addresses, also those of another class, and reports headless Services and invalid requests',
    'live-state',
    'live-state.yaml',
    1,
  ],
  ['handles the classes named by --lb-class', 'lb-class', 'live-state.yaml --lb-class example.com/other', 0],
  [
    'allocates first to Services that keep their address, then to those that must move, then to the rest by age',
    'order-of-work',
    'order-of-work.yaml',
    1,
  ],
  [
    'lists Layer 2 and BGP announcements and skip reasons per node, with sorted communities',
    'announcing',
    'announcing.yaml',
    0,
  ],
  ['treats only the nodes named by --speakers as alive', 'speakers', 'announcing.yaml --speakers n2', 0],
  [
    'excludes a node that has none of the advertised interfaces according to --interfaces',
    'interfaces',
    'announcing.yaml --interfaces n1=wlan0 --interfaces n2=wlan0',
    0,
  ],
  ['merges the routes of all Services that share a prefix into one row per session', 'merged', 'merged.yaml', 0],
  [
    'carries addresses over to a --then step and reports no changes for unchanged Services',
    'carried-over',
    'steps.yaml --then steps.then.yaml',
    1,
  ],
  [
    'uses the status of a replacing manifest instead of the carried-over addresses',
    'own-status',
    'steps.yaml --then steps.cleared.yaml',
    1,
  ],
  [
    'applies --delete to its --then step and gives the freed address to a waiting Service',
    'deleted',
    'steps.yaml --then --delete Service/default/first',
    0,
  ],
  [
    'lets a pool and a peer with metallb.io/replaces take over references to the old names',
    'split',
    'split.yaml --then split.then.yaml',
    0,
  ],
  ['reports an added Service as a change from null', 'added', 'steps.yaml --then order-of-work.yaml', 1],
  [
    'prints the state of the last step and the changes from the previous step',
    'three-steps',
    'steps.yaml --then steps.then.yaml --then --delete Service/default/first',
    0,
  ],
  [
    'loads pools but announces nothing by BGP if the first step has an invalid BGPPeer',
    'invalid-first',
    'invalid.yaml',
    1,
  ],
  [
    'keeps the last valid pools and peers if a later step has errors, and reports all problems',
    'invalid-later',
    'steps.yaml --then invalid.yaml',
    1,
  ],
  [
    'reports and omits objects that violate the schema or a CEL rule, or are in the wrong namespace',
    'unusable',
    'unusable.yaml',
    1,
  ],
  [
    'drops the errors of an object that a later step replaces or deletes',
    'fixed',
    'steps.yaml --then invalid.yaml --then --delete IPAddressPool/metallb-system/b --delete BGPPeer/metallb-system/tor',
    1,
  ],
  ['reports an object that appears twice in one step, and uses the later one', 'twice', 'twice.yaml', 1],
  ['reads every served API version, including BGPPeer v1beta1', 'old-peer', 'old-peer.yaml', 0],
  ['reads metallb.io objects from the namespace given by --namespace', 'namespace', 'old-peer.yaml --namespace lb', 0],
]

for (const [guarantee, name, args, status] of CASES) {
  test(`simulate ${guarantee} (${name}.json)`, async () => {
    const found = await runSimulate(args)
    const file = `${name}.json`
    if (process.env['GOLDEN_WRITE'] !== undefined && !existsSync(file)) writeFileSync(file, found.text)
    assert.deepEqual(parseJsonLossless(found.text), parseJsonLossless(readFileSync(file, 'utf8')))
    assert.equal(found.status, status)
  })
}
