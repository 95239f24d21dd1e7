// SPDX-License-Identifier: Apache-2.0
/** Tests `fleet secret` and `fleet join` with two running clusters. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { ApiClient } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { buildShellEnv } from '../../../framework/apiserver/kubectl.ts'
import { buildNamespace, buildPool } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../../framework/mention.ts'

const ROOT = join(import.meta.dirname, '../../../..')
const READER = createServiceAccountUser('metallb-fleet-reader')
const servers: ApiServer[] = []
let directory: string
let kubeconfig: string

type NamedEntry = Record<string, unknown>
type Kubeconfig = Record<'clusters' | 'users' | 'contexts', readonly NamedEntry[]>

/** Merges the clusters' kubeconfigs into that of an administrator. */
function mergeKubeconfigs(files: readonly string[]): object {
  const parts = files.map((file, at): Kubeconfig => {
    const { clusters, users }: Kubeconfig = JSON.parse(readFileSync(file, 'utf8'))
    const name = `cluster-${'abc'[at]}`
    return {
      clusters: clusters.map((one) => ({ ...one, name })),
      users: users.map((one) => ({ ...one, name })),
      contexts: [{ name, context: { cluster: name, user: name } }],
    }
  })
  return {
    clusters: parts.flatMap(({ clusters }) => clusters),
    users: parts.flatMap(({ users }) => users),
    contexts: parts.flatMap(({ contexts }) => contexts),
  }
}

async function installPool(client: ApiClient, addresses: string): Promise<void> {
  await applyCrds(client)
  await applyManifests(client, [buildNamespace(), buildPool('lan', addresses)])
}

/** Returns an environment with kubectl and the plugin in PATH. */
function buildEnv(): NodeJS.ProcessEnv {
  return buildShellEnv({ kubectl: servers[0]?.kubectl ?? '', kubeconfig })
}

function runShell(command: string) {
  return spawnSync('sh', ['-c', command], { encoding: 'utf8', env: buildEnv() })
}

/** Writes the token into the Secret from which `fleet secret` reads the token of cluster a. */
function setToken(token: string): void {
  const patch = JSON.stringify({ data: { token: Buffer.from(token).toString('base64') } })
  runShell(`kubectl --context cluster-a -n metallb-system patch secret metallb-fleet-reader -p '${patch}'`)
}

before(async () => {
  directory = createScratchDirectory('fleet')
  const users = [READER]
  servers.push(await startApiServer({ users }), await startApiServer({ users }))
  await Promise.all(servers.map(({ client }, at) => installPool(client, `192.0.2.${at * 8}-192.0.2.${at * 8 + 8}`)))
  kubeconfig = join(directory, 'config')
  writeFileSync(kubeconfig, JSON.stringify(mergeKubeconfigs(servers.map((server) => server.kubeconfig))))
})
after(async () => {
  for (const server of servers) await server.stop()
})

test("fleet secret creates credentials that can read only the cluster's GlobalServices, pools and fleet Lease", async () => {
  const [a] = servers
  assert.ok(a)
  const secretCommand = `kubectl metallb fleet secret a --context cluster-a --server ${a.url}`

  // The command names each missing prerequisite in turn.
  assert.match(runShell(secretCommand).stderr, mention('not installed', 'cluster-a'))
  await applyManifests(a.client, readManifests(join(ROOT, 'deploy/manifests/fleet/fleet.yaml')))
  assert.match(runShell(secretCommand).stderr, mention('metallb-system', 'no fleet controller', 'cluster name'))
  runShell('kubectl --context cluster-a -n metallb-system set env deployment/fleet METALLB_CLUSTER=a')
  assert.match(runShell(secretCommand).stderr, mention('has not put', 'token'))
  setToken(READER.token) // Do what the token controller of Kubernetes would do.

  assert.match(
    runShell(secretCommand.replace('secret a', 'secret b')).stderr,
    mention('context cluster-a', 'cluster a', 'not b', '--context'),
  )
  assert.match(runShell(secretCommand.replace(/ --server.*/, '')).stderr, mention('cannot reach', '--server https'))

  const { stdout, stderr } = runShell(`${secretCommand} | kubectl --context cluster-b apply -f -`)
  assert.equal(stdout, 'secret/metallb-fleet-a created\n', stderr)

  const copy = join(directory, 'copy')
  const found = 'get secret -n metallb-system -l fleet.metallb.io/cluster=a'
  const field = "'go-template={{(index .items 0).data.kubeconfig | base64decode}}'"
  runShell(`kubectl --context cluster-b ${found} -o ${field} >${copy}`)
  assert.equal(
    JSON.parse(readFileSync(copy, 'utf8')).kind,
    'Config',
    'the kubeconfig is JSON, so the fleet controller needs no YAML parser',
  )

  const canI = (what: string) => runShell(`kubectl --kubeconfig ${copy} auth can-i ${what}`).stdout.trim()
  assert.equal(
    runShell(`kubectl --kubeconfig ${copy} get ipaddresspools -o name`).stdout,
    'ipaddresspool.metallb.io/lan\n',
  )
  const allowed = ['watch globalservices.fleet.metallb.io -A', 'get lease/metallb-fleet']
  const forbidden = [
    'get secrets',
    'list services',
    'patch globalservices.fleet.metallb.io',
    'get lease/metallb-controller',
  ]
  assert.deepEqual([...allowed, ...forbidden].map(canI), [...allowed.map(() => 'yes'), ...forbidden.map(() => 'no')])
})

test('fleet join shares no credentials with a cluster that has a duplicate or invalid name or references an unknown cluster', async () => {
  const [a, b] = servers
  assert.ok(a && b)
  await applyManifests(b.client, readManifests(join(ROOT, 'deploy/manifests/fleet/fleet.yaml')))
  const inB = 'kubectl --context cluster-b -n metallb-system'
  const joinCommand = 'kubectl metallb fleet join a --context cluster-a --with cluster-b'
  const secrets = runShell('kubectl --context cluster-a get secrets -A -o name').stdout

  runShell(`${inB} set env deployment/fleet METALLB_CLUSTER=a`)
  assert.match(runShell(joinCommand).stderr, mention('cluster-b and cluster-a', 'cluster named a'))

  runShell(`${inB} set env deployment/fleet METALLB_CLUSTER=../b`)
  assert.match(runShell(joinCommand).stderr, mention('context cluster-b', 'METALLB_CLUSTER', 'invalid'))

  runShell(
    `${inB} set env deployment/fleet METALLB_CLUSTER=b; ${inB} label secret metallb-fleet-reader fleet.metallb.io/cluster=gone`,
  )
  assert.match(runShell(joinCommand).stderr, mention('b also reads', 'gone', '--with'))

  assert.equal(runShell('kubectl --context cluster-a get secrets -A -o name').stdout, secrets)
})

const YAML_INJECTION_TOKEN = `x"}}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: stolen}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: User, apiGroup: rbac.authorization.k8s.io, name: "system:anonymous"}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: x, namespace: default}
data:
  x: |`

test('fleet secret rejects a malicious token from a compromised cluster, so nothing is injected into other clusters', () => {
  const secretCommand = `kubectl metallb fleet secret a --context cluster-a --server ${servers[0]?.url}`
  for (const token of [
    YAML_INJECTION_TOKEN,
    'eyJ\n---\nkind: Pod',
    'eyJ", "x": "',
    'eyJ\\',
    'eyJ\u00e9',
    '$(id)',
    '-x',
  ]) {
    setToken(token)
    const { status, stdout, stderr } = runShell(secretCommand)
    assert.deepEqual([status, stdout], [2, ''], token)
    assert.match(stderr, mention('token', 'metallb-fleet-reader', 'invalid'))
    assert.equal(stderr.trimEnd().split('\n').length, 1, stderr)
  }

  setToken(YAML_INJECTION_TOKEN)
  runShell(`${secretCommand} | kubectl --context cluster-b apply -f -`)
  assert.match(runShell('kubectl --context cluster-b get clusterrolebinding stolen').stderr, /"stolen" not found/)
})
