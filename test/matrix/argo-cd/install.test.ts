// SPDX-License-Identifier: Apache-2.0
/** Tests the Application of docs/guides/gitops.md on an empty cluster. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { buildE2eCluster, type E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { EXAMPLE, startArgoCd, syncWithPruning, waitForSync } from './argo-cd-fixture.ts'

/** Long enough for several rounds of Argo CD's self-healing, whose backoff starts at 2 s. */
const OBSERVATION_MS = 60_000

let cluster: E2eCluster
before(async () => {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  cluster = await buildE2eCluster(directory, (line) => process.stdout.write(`${line}\n`))
  await startArgoCd(cluster)
})

test('the example Application becomes Synced and Healthy', async () => {
  await cluster.server.client.apply(EXAMPLE)
  await waitForSync(cluster)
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
