// SPDX-License-Identifier: Apache-2.0
/** The rows of the benchmark `interfaces` for the commands that read a cluster. */
import { join } from 'node:path'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { type ClusterInput, getApiServer, selectCluster, THREE_SERVICES } from './measured-cluster.ts'
import { buildPool } from './objects.ts'
import { type Cost, compareAlternating, compareGrowth, memoize, type Row } from './row.ts'
import { SHAPES } from './shapes.ts'
import type { StoredShapeName } from './stored-cluster.ts'
import { timeCommand } from './time-command.ts'
import { writeManifests } from './write-manifests.ts'

/** A command line on a cluster. It starts with `kubectl`, or with a command of `metallb`. */
type Run = readonly [command: string, cluster: ClusterInput]

const LARGE: ClusterInput = ['usual', 5000]
const KUBECTL_LIST = 'kubectl get svc -A'
const KUBECTL_EXPORT = 'kubectl get svc,nodes,ipaddresspools,l2advertisements -A -o json'

const getScratchDirectory = memoize(() => createScratchDirectory('cluster-rows'))
/** The words in capitals that stand for a path in a command line. */
const PATHS: Readonly<Record<string, () => string>> = {
  ARCHIVE: () => join(createScratchDirectory('bundle'), 'support.tar.gz'),
  MANIFESTS: memoize(() => writeManifests([buildPool(30_000)], 'yaml')),
}

/** The commands whose growth is measured, with the shapes that are hardest for each. `svc-0` has no endpoints. */
const GROWTH_CASES: Readonly<Record<string, readonly StoredShapeName[]>> = {
  status: ['usual', 'noEndpoints', 'tenants', 'bgpTenants', 'nodePeers', 'sharedAddress', 'exhaustedPool'],
  doctor: ['usual'],
  'doctor --bundle ARCHIVE': ['usual'],
  'get svc -A': ['usual'],
  'get pools': ['tenants'],
  'get nodes': ['usual'],
  'get peers': ['nodePeers'],
  'explain svc/svc-0': ['usual', 'sharedAddress'],
  'explain svc/tenant-0/svc-0': ['tenants'],
  'explain svc/svc-30': ['exhaustedPool'],
  'explain pool/pool-0': ['sharedAddress'],
  'explain node/node-0': ['usual'],
  'ui -o -': ['usual', 'tenants'],
  'check --cluster MANIFESTS': ['usual', 'tenants'],
  'move svc-30 svc-31 --dry-run': ['usual'],
  'drain node-0 --dry-run': ['usual'],
  '__complete explain svc/': ['usual'],
}

export const CLUSTER_ROWS: readonly Row[] = [
  ...['status', 'get pools'].map((command) =>
    defineRatioRow(`${command} with 3 Services, against ${KUBECTL_LIST}`, 2.5, {
      run: [command, THREE_SERVICES],
      baseline: [KUBECTL_LIST, THREE_SERVICES],
    }),
  ),
  ...['status', 'doctor'].map((command) =>
    defineRatioRow(`${command} with 5,000 Services, against kubectl get -o json`, 0.75, {
      run: [command, LARGE],
      baseline: [KUBECTL_EXPORT, LARGE],
    }),
  ),
  defineRatioRow('status beside 50,000 ClusterIP Services, against none', 1.5, {
    run: ['status', ['clusterIps', 50_000]],
    baseline: ['status', ['clusterIps', 0]],
  }),
  defineRatioRow('get svc/NAME with 5,000 Services, against 5', 1.5, {
    run: ['get svc/svc-0', ['sharedAddress', 5000]],
    baseline: ['get svc/svc-0', ['sharedAddress', 5]],
  }),
  // This bound is higher, because the command must read every node's report. Without them, it would show `Announced` for
  // a Service that another node's probe finds unreachable.
  defineRatioRow('get svc/NAME with 5,000 Services, 500 nodes and 200 pools, against 5, 3 and 1', 2.2, {
    run: ['get svc/svc-0', LARGE],
    baseline: ['get svc/svc-0', ['usual', 5]],
  }),
  defineRatioRow('ui -o with 5,000 Services, against status', 3, {
    run: ['ui -o -', LARGE],
    baseline: ['status', LARGE],
  }),
  defineRatioRow('ui -o with 5,000 Services that have no endpoints, against status', 3, {
    run: ['ui -o -', ['noEndpoints', 5000]],
    baseline: ['status', ['noEndpoints', 5000]],
  }),
  ...Object.entries(GROWTH_CASES).flatMap(([command, shapes]) =>
    shapes.map((shape) => defineGrowthRow(command, shape)),
  ),
]

function defineRatioRow(name: string, bound: number, { run, baseline }: Record<'run' | 'baseline', Run>): Row {
  const measure = (launcher: string) =>
    compareAlternating(
      () => timeRun(launcher, run),
      () => timeRun(launcher, baseline),
      bound,
    )
  return { name, measure }
}

function defineGrowthRow(command: string, shape: StoredShapeName): Row {
  const { description, largeSize } = SHAPES[shape]
  return {
    name: `${command}, ${description}: ten times the input`,
    async measure(launcher) {
      const large = await timeRun(launcher, [command, [shape, largeSize]])
      const tenTimes = await timeRun(launcher, [command, [shape, 10 * largeSize]])
      return compareGrowth(large, tenTimes)
    },
  }
}

/** Times one run. The exit status 1 stands for a finding, and 2 fails the benchmark. */
async function timeRun(launcher: string, [command, cluster]: Run): Promise<Cost> {
  const env = { KUBECONFIG: await selectCluster(cluster) }
  const words = command.split(' ').map((word) => PATHS[word]?.() ?? word)
  if (words[0] !== 'kubectl') return await timeCommand([launcher, ...words], { env, status: [0, 1] })

  // The first round fills kubectl's discovery cache, and the median leaves that round out.
  const { kubectl } = await getApiServer()
  return await timeCommand([kubectl, ...words.slice(1), '--cache-dir', getScratchDirectory()], { env })
}
