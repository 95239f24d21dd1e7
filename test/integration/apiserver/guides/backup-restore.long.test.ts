// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the commands of docs/guides/backup.md against a real API server and controller. No kubelet runs, so the test starts
 * and stops the controller when the guide scales its Deployment.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  formatCondition,
  SERVICES_PATH,
  startLeader,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import { buildShellEnv } from '../../../framework/apiserver/kubectl.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { parseSteps } from '../../../framework/cluster/doc-transcript.ts'

const STEPS = parseSteps(readFileSync(join(import.meta.dirname, '../../../../docs/guides/backup.md'), 'utf8'))
const LABELS = { 'app.kubernetes.io/component': 'controller' }
const DEPLOYMENT = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'metallb-controller', namespace: 'metallb-system' },
  spec: {
    selector: { matchLabels: LABELS },
    template: { metadata: { labels: LABELS }, spec: { containers: [{ name: 'controller', image: 'none' }] } },
  },
}
const DMZ = buildPool('dmz', '203.0.113.10-203.0.113.40')
const INTERNAL = buildPool('internal', '198.51.100.10-198.51.100.40')

let server: ApiServer
let controller: MetallbProcess | undefined

async function runShell(script: string): Promise<string> {
  const options = { cwd: server.directory, env: buildShellEnv(server) }
  return (await promisify(execFile)('bash', ['-euo', 'pipefail', '-c', script], options)).stdout
}

/** Runs the commands under a heading of the guide, and then as many controllers as a kubelet would, but at most one. */
async function followGuide(heading: string): Promise<void> {
  const commands = STEPS.flatMap((step) => (step.type === 'command' && step.heading === heading ? step.command : []))
  assert.notDeepEqual(commands, [], heading)
  await runShell(commands.join('\n'))
  const deployment = await server.client.get('/apis/apps/v1/namespaces/metallb-system/deployments/metallb-controller')
  if (getNestedField(deployment, 'spec', 'replicas') === 0) {
    await controller?.stop()
    controller = undefined
  } else controller ??= await startLeader(server.createKubeconfig('controller'))
}

/** Resolves when the controller has handled all earlier changes of Services. The marker gets no address. */
async function waitForController(): Promise<void> {
  const marker = buildService('marker', {}, { annotations: { 'metallb.io/address-pool': 'none' } })
  await server.client.create(marker)
  const target = { path: SERVICES_PATH, name: 'marker' }
  await waitForObject(server.client, target, (one) => formatCondition(one) !== '', 'the marker has a condition')
  await server.client.delete(marker)
}

async function waitForAssigned(pool: string, count: number): Promise<void> {
  const target = { path: '/apis/metallb.io/v1beta1/namespaces/metallb-system/ipaddresspools', name: pool }
  const holds = (one: unknown) => getNestedField(one, 'status', 'assignedIPv4') === count
  await waitForObject(server.client, target, holds, `pool ${pool} has assigned ${count} addresses`)
}

/** Replaces the installation with one that knows nothing of the former, and has these pools. */
async function reinstall(...pools: readonly Manifest[]): Promise<void> {
  await controller?.stop()
  await runShell(
    'kubectl delete -f services.json -f configuration.json; kubectl -n metallb-system delete configmaps,ipaddresspools --all',
  )
  await applyManifests(server.client, pools)
  controller = await startLeader(server.createKubeconfig('controller'))
  await waitForController()
}

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [
    buildNamespace(),
    ...buildRbacManifests('metallb-system'),
    DEPLOYMENT,
    INTERNAL,
    buildMetallbObject('L2Advertisement', 'all', {}),
  ])
  controller = await startLeader(server.createKubeconfig('controller'))
  // The Services get their addresses in an order that a new allocation would not repeat.
  for (const name of ['gone', 'mail', 'db']) {
    await server.client.create(buildService(name))
    await waitForAddress(server, name)
  }
  const reservation = buildMetallbObject('AddressReservation', 'git', { pool: 'internal', service: 'default/git' })
  await applyManifests(server.client, [{ ...reservation, apiVersion: 'ipam.metallb.io/v1alpha1' }, DMZ])
  await waitForAssigned('dmz', 0)
  for (const name of ['web', 'git']) {
    await server.client.create(buildService(name))
    await waitForAddress(server, name)
  }
  await server.client.delete(buildService('gone'))
  await waitForAssigned('internal', 3)
  await followGuide('Back up')
  assert.equal((await runShell('grep -c default addresses.txt')).trim(), '4')
})
after(async () => {
  await controller?.stop()
  await server.stop()
})

test('the restore guide gives every Service its former address in an installation that has another pool', async () => {
  await reinstall(buildPool('default', '192.0.2.1-192.0.2.9'))
  const headings = [...new Set(STEPS.map(({ heading }) => heading))].filter((heading) => /^\d/.test(heading))
  for (const heading of headings) await followGuide(heading)
  await waitForController()
  await followGuide('Verify')
  const conditions = await runShell(`kubectl get services -o jsonpath='{..conditions[*].reason}'`)
  assert.equal(conditions, 'Assigned Assigned Assigned Assigned')
})

test("a running controller keeps the addresses of Services that are restored before any pool, in Velero's order", async () => {
  await reinstall()
  await runShell('kubectl apply -f services.json')
  await waitForController()
  await runShell('kubectl replace --subresource=status -f services.json')
  await waitForController()
  await followGuide('Verify')
  await applyManifests(server.client, [DMZ])
  await waitForAssigned('dmz', 1)
  await followGuide('2. Restore the pools first')
  await waitForAssigned('internal', 3)
  await waitForController()
  await followGuide('Verify')
})
