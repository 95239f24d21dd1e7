// SPDX-License-Identifier: Apache-2.0
/** Installs, upgrades and rolls back as docs/guides/upgrade.md says, with Helm and with the manifests. */
import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { IMAGE_NAMES, LOCAL_REPOSITORY } from '../../../tools/build/images.ts'
import { renderChart, WITH_AGENT } from '../../../tools/generate/render-chart.ts'
import { runKubectl } from '../../framework/apiserver/kubectl.ts'
import { CHART_UNDER_TEST, VALUES_ON } from '../../framework/cluster/chart-under-test.ts'
import type { E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { METALLB_NAMESPACE_ARGS, writeTempYaml } from '../../framework/cluster/e2e-fixture.ts'
import { runHelm } from '../../framework/connections/connections-fixture.ts'
import { getReleasedPath } from '../../framework/released-version.ts'

/** A way to install the project, always with the nftables agent and the fleet controller. No step waits for Pods. */
export type Installer = Readonly<{
  name: string
  /** The prefix of the names of the workloads. */
  namePrefix: string
  installReleased(cluster: E2eCluster): Promise<unknown>
  upgrade(cluster: E2eCluster): Promise<unknown>
  rollBack(cluster: E2eCluster): Promise<unknown>
}>

const ROOT = join(import.meta.dirname, '../../..')
const CHART = 'deploy/helm/metallb'
/** The tag that tools/test/build-released-version gives its images. */
export const RELEASED_TAG = 'released'

export const HELM: Installer = {
  name: 'helm',
  namePrefix: 'metallb-',
  installReleased(cluster) {
    const values = `image.tag=${RELEASED_TAG},fleet.enabled=true,fleet.cluster=a,fleet.replicas=1`
    return runHelm(cluster, 'install', 'metallb', getReleasedPath(CHART), '--create-namespace', '--set', values)
  },
  async upgrade(cluster) {
    const values = writeTempYaml(cluster, await runHelm(cluster, 'get', 'values', 'metallb', '-o', 'yaml'))
    return await runHelm(cluster, 'upgrade', 'metallb', CHART_UNDER_TEST, '-f', values, '--set', 'image.tag=')
  },
  rollBack: (cluster) => runHelm(cluster, 'rollback', 'metallb'),
}

export const MANIFESTS: Installer = {
  name: 'manifests',
  namePrefix: '',
  async installReleased(cluster) {
    await applyManifests(cluster, getReleasedPath(''), RELEASED_TAG)
    await runKubectl(cluster, ...METALLB_NAMESPACE_ARGS, 'set', 'env', 'deployment/fleet', 'METALLB_CLUSTER=a')
  },
  upgrade: (cluster) => applyManifests(cluster, VALUES_ON.length > 0 ? renderManifests(cluster) : ROOT),
  rollBack: (cluster) => applyManifests(cluster, getReleasedPath(''), RELEASED_TAG),
}

/** Copies the manifests, and renders them again with `VALUES_ON`. Returns the directory that stands for the checkout. */
function renderManifests(cluster: E2eCluster): string {
  const checkout = mkdtempSync(join(cluster.directory, 'checkout-'))
  const manifests = join(checkout, 'deploy/manifests')
  cpSync(join(ROOT, 'deploy/manifests'), manifests, { recursive: true })

  const values = readFileSync(join(manifests, 'values.yaml'), 'utf8')
  const rendered = renderChart(values, ...WITH_AGENT, ...VALUES_ON.map((name) => `--set=${name}=true`))
  writeFileSync(join(manifests, 'with-agent/metallb-with-agent.yaml'), rendered)
  return checkout
}

/** Applies the manifests of a checkout through a kustomization. Without `newTag`, they keep their own image tags. */
async function applyManifests(cluster: E2eCluster, checkout: string, newTag?: string): Promise<void> {
  const directory = mkdtempSync(join(cluster.directory, 'kustomization-'))
  const kustomization = {
    apiVersion: 'kustomize.config.k8s.io/v1beta1',
    kind: 'Kustomization',
    // Kustomize accepts no absolute path of a directory.
    resources: ['with-agent', 'fleet'].map((name) => relative(directory, join(checkout, 'deploy/manifests', name))),
    images: newTag ? IMAGE_NAMES.map((name) => ({ name: `${LOCAL_REPOSITORY}/${name}`, newTag })) : [],
  }
  writeFileSync(join(directory, 'kustomization.yaml'), JSON.stringify(kustomization))

  await runKubectl(cluster, 'apply', '-k', directory)
}

/** Waits until all workloads have only ready Pods of their latest template. */
export async function waitForRollout(cluster: E2eCluster, { namePrefix }: Installer): Promise<void> {
  const workloads = [
    `deployment/${namePrefix}controller`,
    `deployment/${namePrefix}fleet`,
    `daemonset/${namePrefix}speaker`,
  ]

  for (const workload of workloads) {
    await runKubectl(cluster, ...METALLB_NAMESPACE_ARGS, 'rollout', 'status', workload, '--timeout=3m')
  }
}
