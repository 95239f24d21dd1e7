// SPDX-License-Identifier: Apache-2.0
/**
 * Golden tests of the output contract of `metallb simulate`. contract/ holds small manifests and the complete JSON
 * output that each case must produce.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseJsonLossless, runSimulate } from '../framework/run-simulate.ts'

process.chdir(join(import.meta.dirname, 'contract'))

/** The guarantee under test, the name of the golden file, the arguments, and the exit status. */
const CASES: readonly Readonly<{ guarantee: string; name: string; args: string; status: 0 | 1 }>[] = [
  {
    guarantee:
      'handles namespaces, Lists, ignored kinds and unbounded counters, prints canonical JSON, and exits 1 on an allocation error',
    name: 'allocation',
    args: 'allocation.yaml',
    status: 1,
  },
  {
    guarantee:
      'honors existing addresses, also those of another class, and reports headless Services and invalid requests',
    name: 'live-state',
    args: 'live-state.yaml',
    status: 1,
  },
  {
    guarantee: 'handles the classes named by --lb-class',
    name: 'lb-class',
    args: 'live-state.yaml --lb-class example.com/other',
    status: 0,
  },
  {
    guarantee:
      'allocates first to Services that keep their address, then to those that must move, then to the rest by age',
    name: 'order-of-work',
    args: 'order-of-work.yaml',
    status: 1,
  },
  {
    guarantee: 'lists Layer 2 and BGP announcements and skip reasons per node, with sorted communities',
    name: 'announcing',
    args: 'announcing.yaml',
    status: 0,
  },
  {
    guarantee: 'treats only the nodes named by --speakers as alive',
    name: 'speakers',
    args: 'announcing.yaml --speakers n2',
    status: 0,
  },
  {
    guarantee: 'excludes a node that has none of the advertised interfaces according to --interfaces',
    name: 'interfaces',
    args: 'announcing.yaml --interfaces n1=wlan0 --interfaces n2=wlan0',
    status: 0,
  },
  {
    guarantee: 'merges the routes of all Services that share a prefix into one row per session',
    name: 'merged',
    args: 'merged.yaml',
    status: 0,
  },
  {
    guarantee: 'carries addresses over to a --then step and reports no changes for unchanged Services',
    name: 'carried-over',
    args: 'steps.yaml --then steps.then.yaml',
    status: 1,
  },
  {
    guarantee: 'uses the status of a replacing manifest instead of the carried-over addresses',
    name: 'own-status',
    args: 'steps.yaml --then steps.cleared.yaml',
    status: 1,
  },
  {
    guarantee: 'applies --delete to its --then step and gives the freed address to a waiting Service',
    name: 'deleted',
    args: 'steps.yaml --then --delete Service/default/first',
    status: 0,
  },
  {
    guarantee: 'lets a pool and a peer with metallb.io/replaces take over references to the old names',
    name: 'split',
    args: 'split.yaml --then split.then.yaml',
    status: 0,
  },
  {
    guarantee: 'reports an added Service as a change from null',
    name: 'added',
    args: 'steps.yaml --then order-of-work.yaml',
    status: 1,
  },
  {
    guarantee: 'prints the state of the last step and the changes from the previous step',
    name: 'three-steps',
    args: 'steps.yaml --then steps.then.yaml --then --delete Service/default/first',
    status: 0,
  },
  {
    guarantee: 'loads pools but announces nothing by BGP if the first step has an invalid BGPPeer',
    name: 'invalid-first',
    args: 'invalid.yaml',
    status: 1,
  },
  {
    guarantee: 'keeps the last valid pools and peers if a later step has errors, and reports all problems',
    name: 'invalid-later',
    args: 'steps.yaml --then invalid.yaml',
    status: 1,
  },
  {
    guarantee: 'reports and omits objects that violate the schema or a CEL rule, or are in the wrong namespace',
    name: 'unusable',
    args: 'unusable.yaml',
    status: 1,
  },
  {
    guarantee: 'drops the errors of an object that a later step replaces or deletes',
    name: 'fixed',
    args: 'steps.yaml --then invalid.yaml --then --delete IPAddressPool/metallb-system/b --delete BGPPeer/metallb-system/tor',
    status: 1,
  },
  {
    guarantee: 'reports an object that appears twice in one step, and uses the later one',
    name: 'twice',
    args: 'twice.yaml',
    status: 1,
  },
  {
    guarantee: 'reads every served API version, including BGPPeer v1beta1',
    name: 'old-peer',
    args: 'old-peer.yaml',
    status: 0,
  },
  {
    guarantee: 'reads metallb.io objects from the namespace given by --namespace',
    name: 'namespace',
    args: 'old-peer.yaml --namespace lb',
    status: 0,
  },
]

for (const { guarantee, name, args, status } of CASES) {
  test(`as its output contract specifies, metallb simulate ${guarantee} (${name}.json)`, async () => {
    const found = await runSimulate(args)
    const file = `${name}.json`
    if (process.env['GOLDEN_WRITE'] !== undefined && !existsSync(file)) writeFileSync(file, found.text)
    assert.deepEqual(parseJsonLossless(found.text), parseJsonLossless(readFileSync(file, 'utf8')))
    assert.equal(found.status, status)
  })
}
