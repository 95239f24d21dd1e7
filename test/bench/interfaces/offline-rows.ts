// SPDX-License-Identifier: Apache-2.0
/** The rows of the benchmark `interfaces` for the commands that read only files. */
import { buildDeployment, buildMetallbObject, buildPeer, repeat, type ShapeObject } from './objects.ts'
import { compareAlternating, compareGrowth, memoize, type Row } from './row.ts'
import { SHAPES, type ShapeName } from './shapes.ts'
import { timeCommand } from './time-command.ts'
import { type ManifestFormat, writeManifests, writeRepository } from './write-manifests.ts'

/** Files that can be written in any size. `write` returns the path for the command line. */
type Input = Readonly<{ description: string; largeSize: number; write: (size: number) => string }>

const FORMAT_DESCRIPTIONS = { json: '', yaml: ' as YAML documents', 'yaml-list': ' as a YAML List' }

/** Returns a shape as an input. JSON is the default, because the slower YAML parser would hide other costs. */
const getInput = memoize((name: ShapeName, format: ManifestFormat = 'json'): Input => {
  const { description, largeSize, build } = SHAPES[name]
  const write = memoize((size: number) => writeManifests(build(size), format))
  return { description: description + FORMAT_DESCRIPTIONS[format], largeSize, write }
})

const REPOSITORY: Input = {
  description: 'repository of unrelated files',
  largeSize: 500,
  write: memoize((size: number) => writeRepository([...SHAPES.usual.build(5), ...repeat(size, buildDeployment)])),
}

/** Braces make the CLI look for the placeholders of a template. */
const BRACES: Input = {
  description: 'one value of opening braces',
  largeSize: 20_000,
  write(size) {
    const advertisement = buildMetallbObject('L2Advertisement', 'braces', {})
    const metadata = { ...advertisement.metadata, annotations: { note: '{'.repeat(size) } }
    return writeManifests([...SHAPES.usual.build(5), { ...advertisement, metadata }], 'yaml')
  },
}

/** The exit status of a command that has found problems. */
const PROBLEMS = { status: 1 }

const GATE_SERVICES = 5000
const MAX_GATE_RATIO = 2

export const OFFLINE_ROWS: readonly Row[] = [
  defineRow('check', getInput('usual')),
  defineRow('check', getInput('usual', 'yaml')),
  defineRow('check', getInput('exported')),
  defineRow('check', getInput('exported', 'yaml-list')),
  defineRow('check', REPOSITORY),
  defineRow('check', BRACES),
  defineRow('check', getInput('tenants')),
  defineRow('check', getInput('bgpTenants')),
  defineRow('check', getInput('nodePeers')),
  defineRow('check', getInput('singleAddresses')),
  defineRow('check', getInput('sharedAddress')),
  defineRow('check --strict', getInput('missingPools'), PROBLEMS),
  defineRow('check --strict', getInput('misspeltAdvertisements'), PROBLEMS),
  defineRow('check --strict', getInput('oneAddress'), PROBLEMS),

  defineRow('simulate -o json', getInput('usual')),
  defineRow('simulate -o json', getInput('nodePeers')),
  defineRow('simulate -o table', getInput('usual')),
  defineRow('simulate -o table', getInput('controlPlanePeers')),
  defineRow('simulate -o table', getInput('unadvertised')),
  defineRow('simulate -o table', getInput('noEndpoints')),
  defineRow('simulate -o table', getInput('tenants')),
  defineRow('simulate -o table', getInput('bgpTenants')),
  defineRow('simulate -o table', getInput('singleAddresses')),
  defineRow('simulate -o table', getInput('sharedAddress')),
  defineRow('simulate -o table', getInput('exhaustedPool'), PROBLEMS),
  defineRow('simulate -o table', getInput('missingPools'), PROBLEMS),
  defineRow('simulate -o table', getInput('clusterIps')),
  defineRow('simulate -o table', getInput('bigSlices')),

  defineGateRow('Layer 2', 'L2Advertisement', []),
  defineGateRow('BGP', 'BGPAdvertisement', [buildPeer(0)]),

  defineRow('import', getInput('cilium')),
  defineRow('import', getInput('ciliumTenants')),
  defineRow('prefix-list', getInput('bgpTenants')),
]

/** Defines a row that runs a command on an input of the large size, and of ten times that size. */
function defineRow(command: string, { description, largeSize, write }: Input, expected = { status: 0 }): Row {
  return {
    name: `${command}, ${description}: ten times the input`,
    async measure(launcher) {
      const run = (size: number) => timeCommand([launcher, ...command.split(' '), write(size)], expected)
      return compareGrowth(await run(largeSize), await run(10 * largeSize))
    },
  }
}

/**
 * Defines a row that compares the gate with `simulate` without a change. The change takes one node out of the
 * advertisement, so that every Service must be planned anew, and the manifests contain all Services.
 */
function defineGateRow(protocol: string, kind: string, peers: readonly ShapeObject[]): Row {
  return {
    name: `the gate with 5,000 Services on 500 nodes, ${protocol}, against simulate without a change`,
    async measure(launcher) {
      const objects = [
        ...SHAPES.usual.build(GATE_SERVICES).filter((object) => object.kind !== 'L2Advertisement'),
        ...peers,
      ]
      const inGit = objects.filter((object) => object.kind !== 'Node' && object.kind !== 'EndpointSlice')
      const allButOne = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'NotIn', values: ['node-0'] }] }
      const cluster = writeManifests([...objects, buildMetallbObject(kind, 'all', {})], 'json')
      const manifests = writeManifests(
        [...inGit, buildMetallbObject(kind, 'all', { nodeSelectors: [allButOne] })],
        'json',
      )

      const simulate = [launcher, 'simulate', '-o', 'table', cluster]
      const gate = [...simulate, '--then', manifests, '--prune', '--fail-on', 'disruption']
      return await compareAlternating(
        () => timeCommand(gate),
        () => timeCommand(simulate),
        MAX_GATE_RATIO,
      )
    },
  }
}
