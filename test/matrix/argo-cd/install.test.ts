// SPDX-License-Identifier: Apache-2.0
/** Tests the Application of docs/guides/gitops.md on an empty cluster, with a pool and a peer in the value `objects`. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { buildMetallbObject, buildPool } from '../../framework/apiserver/object-builders.ts'
import { buildE2eCluster, type E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { EXAMPLE, startArgoCd, syncWithPruning, waitForSync } from './argo-cd-fixture.ts'

/** Long enough for several rounds of Argo CD's self-healing, whose backoff starts at 2 s. */
const OBSERVATION_MS = 60_000

const PEER_SPEC = { peerAddress: '192.168.1.100', peerASN: 64_501, myASN: 64_500 }
const PEER = buildMetallbObject('BGPPeer', 'router', PEER_SPEC, 'v1beta2')

let cluster: E2eCluster
before(async () => {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  cluster = await buildE2eCluster(directory, (line) => process.stdout.write(`${line}\n`))
  await startArgoCd(cluster)
})

/** Applies the example Application with these entries, and with automatic pruning. */
async function applyApplication(objects: readonly object[]): Promise<void> {
  const { source, syncPolicy } = EXAMPLE.spec
  const helm = { valuesObject: { ...source.helm.valuesObject, objects } }
  const automated = { selfHeal: true, prune: true }
  const spec = { ...EXAMPLE.spec, source: { ...source, helm }, syncPolicy: { ...syncPolicy, automated } }
  await cluster.server.client.apply({ ...EXAMPLE, spec })
}

const getEntries = (path: string) =>
  runKubectl(cluster, '-n', 'metallb-system', 'get', 'ipaddresspool/routed', 'bgppeer/router', `-o=jsonpath={${path}}`)

test('the example Application becomes Synced and Healthy, and creates the objects with their CRDs', async () => {
  await applyApplication([buildPool('routed', '198.51.100.0/28'), PEER])
  await waitForSync(cluster)

  assert.equal(await getEntries('.items[*].metadata.name'), 'routed router')
})

test('neither Argo CD nor the controller rewrites a CRD, webhook configuration, Secret or Service afterwards', async () => {
  const kinds = 'crds,validatingwebhookconfigurations,secrets,services'
  const columns = 'custom-columns=KIND:.kind,NAME:.metadata.name,VERSION:.metadata.resourceVersion'
  const listVersions = () => runKubectl(cluster, '-n', 'metallb-system', 'get', kinds, '-o', columns)
  const versions = await listVersions()
  assert.match(versions, /metallb-webhook-configuration/)
  await syncWithPruning(cluster)
  await sleep(OBSERVATION_MS)
  await waitForSync(cluster)
  assert.equal(await listVersions(), versions)
})

test('Argo CD changes an entry in place, and does not prune one that has left the list', async () => {
  const uids = await getEntries('.items[*].metadata.uid')

  await applyApplication([buildPool('routed', '198.51.100.0/24')])
  await waitForSync(cluster, 'OutOfSync')

  assert.equal(await getEntries('.items[0].spec.addresses[0]'), '198.51.100.0/24')
  assert.equal(await getEntries('.items[*].metadata.uid'), uids)
})
