// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the chart value `addresses`, the notes about Pod Security, and `uninstall`, with Helm and a real API server. There
 * are no kubelets, so the controller runs as a process with the arguments and the ServiceAccount of its Pod. Each test
 * builds on the state that the previous one left, and the first one expects a release of MetalLB in metallb-system.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { getNestedField, getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { CHART_DIRECTORY, ensureHelmBinary } from '../../../../tools/generate/render-chart.ts'
import { ApiClient } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { SERVICES_PATH, startController, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

/** Not the default namespace, so that `uninstall` has to discover it. */
const NAMESPACE = 'lb'
const PLUGIN = join(import.meta.dirname, '../../../../bin/kubectl-metallb')
const API = `/apis/metallb.io/v1beta1/namespaces/${NAMESPACE}`
const AS_CONTROLLER = `--as=system:serviceaccount:${NAMESPACE}:metallb-controller`
const [FIRST, SECOND, IPV6] = ['192.168.1.240-192.168.1.250', '192.168.1.224/29', '2001:db8::100/120']
const TIMEOUT_MS = 30_000

const labels = { 'app.kubernetes.io/managed-by': 'metallb-controller' }
const POOL = { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', spec: { addresses: ['203.0.113.0/28'] } }
const STOLEN_TOKEN_CASES = [
  { name: 'create another pool', body: { ...POOL, metadata: { name: 'other', labels } } },
  {
    name: 'create a pool that replaces another one',
    body: { ...POOL, metadata: { name: 'default', labels, annotations: { 'metallb.io/replaces': 'lan' } } },
  },
  { name: 'change another field', body: { spec: { allowExternalIPs: true } } },
  { name: 'set a label of ours', body: { metadata: { labels: { 'metallb.io/tier': 'public' } } } },
]

const waitForOutput = (read: () => string, expected: RegExp) =>
  pollUntil(
    async () => (expected.test(read()) ? true : undefined),
    () => `expected ${expected} in ${read()}`,
    TIMEOUT_MS,
  )

/** Returns the kube-apiserver flag that enforces the Pod Security level `baseline` in unlabelled namespaces, as on Talos. */
export function enforcePodSecurityByDefault(): Readonly<Record<string, string>> {
  const file = join(createScratchDirectory('admission'), 'admission.json')
  const configuration = {
    apiVersion: 'pod-security.admission.config.k8s.io/v1',
    kind: 'PodSecurityConfiguration',
    defaults: { enforce: 'baseline' },
  }
  const plugins = [{ name: 'PodSecurity', configuration }]
  writeFileSync(
    file,
    JSON.stringify({ apiVersion: 'apiserver.config.k8s.io/v1', kind: 'AdmissionConfiguration', plugins }),
  )
  return { 'admission-control-config-file': file }
}

/** Registers the tests. `getServer` returns an API server with the flag of `enforcePodSecurityByDefault`. */
export function registerInstallAndUninstallTests(getServer: () => ApiServer): void {
  let controller: MetallbProcess | undefined
  after(async () => await controller?.kill())

  const attempt = (program: string, args: readonly string[], input = '') => {
    const env = { ...process.env, KUBECONFIG: getServer().kubeconfig }
    const { status, stdout, stderr } = spawnSync(program, args, { env, input, encoding: 'utf8', maxBuffer: 1 << 24 })
    return { status, stdout, output: stdout + stderr }
  }
  const succeed = (...args: Parameters<typeof attempt>) => {
    const { status, stdout, output } = attempt(...args)
    assert.equal(status, 0, output)
    return stdout
  }
  const kubectl = (line: string, input = '') =>
    succeed(getServer().kubectl, [`--namespace=${NAMESPACE}`, ...line.split(' ')], input)
  const tryKubectl = (line: string, input = '') =>
    attempt(getServer().kubectl, [`--namespace=${NAMESPACE}`, ...line.split(' ')], input)
  const helm = (...args: readonly string[]) => succeed(ensureHelmBinary(), ['-n', NAMESPACE, ...args])
  const upgrade = (addresses: string) => helm('upgrade', 'metallb', CHART_DIRECTORY, `--set=addresses={${addresses}}`)

  /** Replaces the controller, as the Deployment would. */
  const rollOut = async () => {
    await controller?.stop()
    const kubeconfig = join(createScratchDirectory('controller'), 'kubeconfig')
    copyFileSync(getServer().kubeconfig, kubeconfig)
    const token = kubectl('create token metallb-controller').trim()
    kubectl(`--kubeconfig=${kubeconfig} config set-credentials pod --token=${token}`)
    kubectl(`--kubeconfig=${kubeconfig} config set-context --current --user=pod`)
    const args = kubectl('get deployment metallb-controller -o jsonpath={.spec.template.spec.containers[0].args[*]}')
    const flags = args.split(' ').filter((flag) => flag.startsWith('--addresses='))
    controller = startController(kubeconfig, [
      `--namespace=${NAMESPACE}`,
      '--ml-secret-name=metallb-memberlist',
      ...flags,
    ])
    await controller.waitForLog('leading', TIMEOUT_MS)
    return controller
  }
  const waitForPool = (...addresses: readonly string[]) =>
    waitForObject(
      getServer().client,
      { path: `${API}/ipaddresspools`, name: 'default' },
      (pool) => getNestedList(pool, 'spec', 'addresses').join() === addresses.join(),
      `the pool has ${addresses.join()}`,
    )

  test('uninstall refuses to touch an installation of MetalLB', () => {
    const { status, output } = attempt(PLUGIN, ['uninstall', '--yes'])
    assert.match(output, mention('nothing was changed', 'metallb-system/metallb', 'MetalLB itself'))
    assert.equal(status, 2)
    helm('uninstall', 'metallb', '-n', 'metallb-system')
    succeed(PLUGIN, ['uninstall', '--yes', '--keep-namespace'])
  })

  test('helm install prints the command that lets a cluster with Pod Security by default admit the speakers', async () => {
    const install = ['install', 'metallb', CHART_DIRECTORY, '--create-namespace', `--set=addresses={${FIRST},${IPV6}}`]
    const node = { apiVersion: 'v1', kind: 'Node', metadata: { name: 'talos-1' } }
    await getServer().client.create(node)
    await getServer().client.patchStatus(node, { nodeInfo: { osImage: 'Talos (v1.11.5)' } })

    const notes = helm(...install)
    assert.match(notes, mention('action required', 'Talos'))
    const [, command = ''] = /^kubectl (label namespace .+)$/m.exec(notes) ?? []
    const template: object = JSON.parse(kubectl('get daemonset metallb-speaker -o jsonpath={.spec.template}'))
    const pod = JSON.stringify({ ...template, apiVersion: 'v1', kind: 'Pod', metadata: { name: 'speaker' } })
    assert.match(tryKubectl('create --dry-run=server -f -', pod).output, /violates PodSecurity "baseline/)

    kubectl(`label namespace ${NAMESPACE} pod-security.kubernetes.io/enforce=restricted`)
    const refused = attempt(ensureHelmBinary(), ['-n', NAMESPACE, 'upgrade', 'metallb', CHART_DIRECTORY, '--wait'])
    assert.match(refused.output, mention('Pod Security', 'level restricted'))
    assert.ok(refused.output.includes(`\nkubectl ${command}\n`), refused.output)
    kubectl(command)
    kubectl('create --dry-run=server -f -', pod)
  })

  test('the controller creates the pool and the advertisement with the permissions of the chart', async () => {
    await getServer().client.create(buildService('web'))
    const { lines } = await rollOut()
    assert.equal(await waitForAddress(getServer(), 'web'), '192.168.1.240')
    await waitForPool(FIRST, IPV6)
    await waitForOutput(() => kubectl('get l2advertisements'), /^default +\["default"\]/m)
    assert.doesNotMatch(JSON.stringify(lines), /forbidden|permissionMissing/)
  })

  /** Creates the object if it has a kind, and otherwise patches the default pool, with the controller's token. */
  const assertDeniedToController = async (body: object) => {
    const { url, caFile } = getServer()
    const client = new ApiClient({
      url,
      ca: readFileSync(caFile),
      token: kubectl('create token metallb-controller').trim(),
    })
    const response = await ('kind' in body
      ? client.send('POST', `${API}/ipaddresspools`, { body })
      : client.send('PATCH', `${API}/ipaddresspools/default`, { body, type: 'application/merge-patch+json' }))
    client.close()
    assert.match(getNestedString(response.body, 'message'), /guard-default-pool.* denied/)
  }
  for (const { name, body } of STOLEN_TOKEN_CASES) {
    test(`the admission policy does not let the controller ${name}`, () => assertDeniedToController(body))
  }

  test('a range that helm upgrade removes stays while it is in use, with a warning in log, Event and doctor', async () => {
    kubectl('patch ipaddresspool default --type=merge -p {"spec":{"avoidBuggyIPs":true}}')
    upgrade(SECOND)
    const leader = await rollOut()
    await waitForPool(SECOND, FIRST)
    await leader.waitForLog(({ event }) => event === 'defaultPoolRangeInUse', TIMEOUT_MS)
    await waitForOutput(
      () => kubectl('describe ipaddresspool default'),
      /Warning +DefaultPoolRangeInUse .*default\/web/,
    )
    await waitForOutput(() => attempt(PLUGIN, ['doctor']).output, /defaultPoolRangeInUse/)
    assert.equal(await waitForAddress(getServer(), 'web'), '192.168.1.240')

    await getServer().client.delete(buildService('web'))
    assert.equal(getNestedField(await waitForPool(SECOND), 'spec', 'avoidBuggyIPs'), true)
  })

  test('without its label, the pool belongs to the user, and the controller cannot change or claim it', async () => {
    kubectl('label ipaddresspool default app.kubernetes.io/managed-by-')
    await controller?.waitForLog(({ event }) => event === 'defaultPoolNotApplied', TIMEOUT_MS)
    await assertDeniedToController({ spec: { addresses: [FIRST] } })
    await assertDeniedToController({ metadata: { labels } })

    const notes = upgrade(SECOND)
    assert.match(notes, mention('value addresses', 'has no effect'))
    const [, command = ''] = /^kubectl (.+ label ipaddresspool .+)$/m.exec(notes) ?? []
    kubectl(command)
  })

  test('emptying the value leaves the pool in use, and takes the permissions away', async () => {
    assert.match(upgrade(''), mention('addresses is empty', 'no longer updates'))
    await getServer().client.create(buildService('web'))
    assert.equal(await waitForAddress(getServer(), 'web'), '192.168.1.224')
    assert.match(tryKubectl(`auth can-i create ipaddresspools ${AS_CONTROLLER}`).stdout, /^no/)
  })

  test("helm uninstall and uninstall remove everything except another load balancer's address", async () => {
    const { client } = getServer()
    const other = {
      ...buildService('other'),
      spec: { type: 'LoadBalancer', loadBalancerClass: 'example.com/lb', ports: [{ port: 80 }] },
    }
    await client.create(other)
    const untouched = await client.patchStatus(other, { loadBalancer: { ingress: [{ ip: '198.51.100.1' }] } })
    kubectl('annotate node talos-1 metallb.io/drain=true')
    const spec = { myASN: 64_500, peerASN: 64_501, peerAddress: '192.168.1.1' }
    await client.create({
      apiVersion: 'metallb.io/v1beta2',
      kind: 'BGPPeer',
      metadata: { name: 'tor', namespace: NAMESPACE },
      spec,
    })
    kubectl('create secret generic mine')
    assert.match(attempt(PLUGIN, ['uninstall', '--yes']).output, /helm uninstall metallb -n lb\b/)
    await controller?.stop()
    helm('uninstall', 'metallb')

    const preview = attempt(PLUGIN, ['uninstall'])
    assert.match(preview.output, mention('default/web 192.168.1.224', 'BGPPeer lb/tor', '--yes'))
    assert.equal(preview.status, 1)
    assert.match(succeed(PLUGIN, ['uninstall', '--yes']), mention('namespace lb stays', 'contains Secret mine'))

    const web = await client.get(`${SERVICES_PATH}/web`)
    assert.deepEqual([getNestedField(web, 'status'), web.metadata.annotations], [{ loadBalancer: {} }, undefined])
    const resourceVersion = getNestedString(await client.get(`${SERVICES_PATH}/other`), 'metadata', 'resourceVersion')
    assert.equal(resourceVersion, getNestedString(untouched, 'metadata', 'resourceVersion'))
    const kinds =
      'crds,secrets,configmaps,leases,clusterroles,validatingwebhookconfigurations,validatingadmissionpolicies'
    assert.doesNotMatch(kubectl(`get ${kinds} -o name`) + kubectl('get nodes -o yaml'), /metallb/)
    assert.match(succeed(PLUGIN, ['uninstall']), mention('nothing of metallb-ts', 'left'))
  })

  test('the value addresses also works with helm template and kubectl apply', async () => {
    kubectl('apply -f -', helm('template', 'metallb', CHART_DIRECTORY, `--set=addresses={${FIRST}}`))
    await rollOut()
    assert.equal(await waitForAddress(getServer(), 'web'), '192.168.1.240')
  })
}
