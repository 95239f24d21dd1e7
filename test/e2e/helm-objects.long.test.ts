// SPDX-License-Identifier: Apache-2.0
/** Tests that one `helm install` with the values of the BGP tutorial makes an empty cluster serve through FRR. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { DocPageRunner } from '../framework/tutorials/doc-page-runner.ts'
import { createReaderCluster, NGINX } from '../framework/tutorials/start-fixture.ts'

const INSTALL = 'helm install metallb deploy/helm/metallb -n metallb-system --create-namespace -f bgp.yaml'

test('the value objects configures BGP from the first installation on', async (t) => {
  const { shell, startRouter } = await createReaderCluster(false)
  const openTutorial = () => new DocPageRunner('docs/tutorials/first-bgp-session.md', shell)
  const tutorial = openTutorial()
  const listUids = () => shell.runOrFail('kubectl get -A ipaddresspools,bgppeers -o jsonpath={.items[*].metadata.uid}')

  await shell.runOrFail(`kubectl create deployment web --image=${NGINX} --replicas=2`)
  await tutorial.run('Step 1: Configure the router')
  await startRouter()

  await t.test('one installation, which does not wait for the webhook, gives a Service that answers', async () => {
    const [values] = openTutorial().take('Step 2: Peer the cluster with the router')
    assert(values?.type === 'file')
    writeFileSync(join(shell.directory, values.name), values.text)

    await shell.runOrFail(INSTALL)

    await tutorial.run('Step 3: Advertise a Service', 'Step 4: Send a request')
  })

  await t.test("the tutorial's upgrade adopts the objects, and all sessions are up with BFD", async () => {
    const uids = await listUids()

    await tutorial.runUntil('Clean up')

    assert.equal(await listUids(), uids)
  })

  await t.test('troubleshooting.md restores the CRDs of a release that has objects', async () => {
    await shell.runOrFail('kubectl get crd -o name | grep metallb.io | xargs kubectl delete')

    await new DocPageRunner('docs/troubleshooting.md', shell).run('Restore the CRDs')

    await shell.runOrFail('curl -sf --max-time 10 http://203.0.113.1/')
  })

  await t.test('after the clean-up, the running webhook admits the entries in the order of Helm', async () => {
    await tutorial.run('Clean up')
    assert.equal(await listUids(), '')

    await openTutorial().run('Step 2: Peer the cluster with the router', 'Step 3: Advertise a Service')
  })
})
