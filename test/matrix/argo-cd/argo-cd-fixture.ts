// SPDX-License-Identifier: Apache-2.0
/** Runs Argo CD's application controller, repo server and Redis as processes beside an e2e cluster's control plane. */
import { cpSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { parse, stringify } from 'yaml'
import type { Manifest } from '../../framework/apiserver/api-client.ts'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { CHART_UNDER_TEST } from '../../framework/cluster/chart-under-test.ts'
import type { E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { E2E_TIMEOUT_MS } from '../../framework/cluster/e2e-fixture.ts'
import { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { run, SEARCH_PATH } from '../../framework/netns/run-command.ts'

const ROOT = join(import.meta.dirname, '../../..')
/** /run is private to the sandbox. */
const REPOSITORY = '/run/metallb-ts.git'
const APPLICATION_PATH = '/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/metallb'
const REFRESH_ANNOTATION = 'argocd.argoproj.io/refresh'
/** A refresh takes much CPU time, and a sync with its rollout takes minutes on a busy machine. */
const SYNC_POLLING = { timeoutMs: 10 * E2E_TIMEOUT_MS, intervalMs: 10_000 }

type Source = Readonly<{ path: string; targetRevision: string; helm: Readonly<{ valuesObject: object }> }>

/** The Application of the guide, with the repository and the registry of the test. */
export const EXAMPLE: Manifest & { spec: { source: Source; syncPolicy: object } } = parse(
  readFileSync(join(ROOT, 'examples/helm/argo-cd.yaml'), 'utf8')
    .replace('https://git.example.org/metallb-ts.git', `file://${REPOSITORY}`)
    .replace('registry.example.org', 'localhost'),
)

/** Starts Argo CD, which ends with the sandbox. Its repository has our chart, and `charts` by their paths in it. */
export async function startArgoCd(cluster: E2eCluster, charts: Readonly<Record<string, string>> = {}): Promise<void> {
  await createRepository(charts)
  await createArgoCdObjects(cluster)
  const home = join(cluster.directory, 'argo-cd')
  mkdirSync(home)
  const env = [
    `PATH=${process.env['ARGO_CD_BINARIES']}:${SEARCH_PATH}`,
    `KUBECONFIG=${cluster.server.kubeconfig}`,
    'ARGOCD_FAKE_IN_CLUSTER=true',
    'ARGOCD_GPG_ENABLED=false',
    // A sync must leave CPU time for the nodes and the client.
    'GOMAXPROCS=1',
    'GOGC=400',
    ...['HOME', 'TMPDIR', 'ARGOCD_PLUGINSOCKFILEPATH'].map((name) => `${name}=${home}`),
  ]
  // The binary argocd contains all components, and ARGOCD_BINARY_NAME selects one.
  const start = (name: string, ...command: readonly string[]) =>
    new LoggedProcess({ name, command: ['env', ...env, `ARGOCD_BINARY_NAME=${name}`, ...command] }, cluster.directory)
  const argocd = ['argocd', '--redis=127.0.0.1:6379']
  await start('redis', 'redis-server', '--save', '').waitForLog('Ready to accept connections')
  await start('argocd-repo-server', ...argocd).waitForLog('is listening on', E2E_TIMEOUT_MS)
  start('argocd-application-controller', ...argocd, '--namespace=argocd', '--repo-server=127.0.0.1:8081')
}

async function createRepository(charts: Readonly<Record<string, string>>): Promise<void> {
  const { path, targetRevision } = EXAMPLE.spec.source
  for (const [to, from] of Object.entries({ [path]: CHART_UNDER_TEST, ...charts })) {
    cpSync(from, join(REPOSITORY, to), { recursive: true })
  }
  const git = ['git', '-C', REPOSITORY, '-c', 'user.name=test', '-c', 'user.email=test@example.org']
  for (const command of ['init', 'add .', 'commit -m charts', `tag ${targetRevision}`]) {
    await run(['env', 'GIT_CONFIG_GLOBAL=/dev/null', ...git, ...command.split(' ')])
  }
}

/** Creates the minimum of what Argo CD's manifests contain, which its conda package lacks. */
async function createArgoCdObjects(cluster: E2eCluster): Promise<void> {
  const { client } = cluster.server
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } }
  const versions = [{ name: 'v1alpha1', served: true, storage: true, schema }]
  for (const [plural, kind] of Object.entries({ applications: 'Application', appprojects: 'AppProject' })) {
    await client.create({
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata: { name: `${plural}.argoproj.io` },
      spec: { group: 'argoproj.io', scope: 'Namespaced', names: { kind, plural }, versions },
    })
  }
  await runKubectl(cluster, 'create', 'namespace', 'argocd')
  await runKubectl(cluster, 'wait', '--for=condition=Established', 'crds', '--all')
  const metadata = { namespace: 'argocd', labels: { 'app.kubernetes.io/part-of': 'argocd' } }
  const create = (apiVersion: string, kind: string, name: string, fields: object = {}) =>
    client.create({ apiVersion, kind, metadata: { ...metadata, name }, ...fields })
  await create('v1', 'ConfigMap', 'argocd-cm')
  await create('v1', 'Secret', 'argocd-secret', { stringData: { 'server.secretkey': 'test' } })
  await create(EXAMPLE.apiVersion, 'AppProject', 'default', {
    spec: {
      sourceRepos: ['*'],
      destinations: [{ server: '*', namespace: '*' }],
      clusterResourceWhitelist: [{ group: '*', kind: '*' }],
    },
  })
}

/** Syncs the Application once, as `argocd app sync --prune` does, and waits until it is Synced and Healthy. */
export async function syncWithPruning(cluster: E2eCluster): Promise<void> {
  const syncOptions = getNestedField(EXAMPLE.spec.syncPolicy, 'syncOptions')
  await patchApplication(cluster, { operation: { sync: { prune: true, syncOptions } } })
  await waitForSync(cluster)
}

/** Waits until a sync of the Application's current source has succeeded, and it is Healthy with this sync status. */
export async function waitForSync(cluster: E2eCluster, expected: 'Synced' | 'OutOfSync' = 'Synced'): Promise<void> {
  await waitForApplication(cluster, 'to have synced its current source', ({ spec, status }) => {
    const syncedSource = getNestedField(status, 'operationState', 'syncResult', 'source')
    const hasSucceeded = getNestedField(status, 'operationState', 'phase') === 'Succeeded'
    return hasSucceeded && isDeepStrictEqual(syncedSource, getNestedField(spec, 'source'))
  })

  // This needs a wait of its own. When a sync ends, the health is still that of the old Pods until the next refresh.
  await waitForApplication(cluster, `to be ${expected} and Healthy`, ({ status }) => {
    const isHealthy = getNestedField(status, 'health', 'status') === 'Healthy'
    return isHealthy && getNestedField(status, 'sync', 'status') === expected
  })
}

/** Refreshes the Application until it has no operation and `isDone` accepts it. */
async function waitForApplication(
  cluster: E2eCluster,
  expectation: string,
  isDone: (application: Readonly<{ spec: unknown; status: unknown }>) => boolean,
): Promise<void> {
  // Argo CD ignores some changes of a status until its next refresh, which is minutes away.
  const refresh = () => patchApplication(cluster, { metadata: { annotations: { [REFRESH_ANNOTATION]: 'normal' } } })
  let lastStatus: unknown

  await refresh()
  await pollUntil(
    async () => {
      const { metadata, spec, operation, status } = await cluster.server.client.get(APPLICATION_PATH)
      lastStatus = status
      if (operation || metadata.annotations?.[REFRESH_ANNOTATION]) return undefined
      if (isDone({ spec, status })) return true

      await refresh()
      return undefined
    },
    () => `expected the Application ${expectation}, but its status is:\n${stringify(lastStatus)}`,
    SYNC_POLLING,
  )
}

async function patchApplication({ server }: E2eCluster, body: object): Promise<void> {
  const content = { body, type: 'application/merge-patch+json' }
  await server.client.request('PATCH', APPLICATION_PATH, content)
}
