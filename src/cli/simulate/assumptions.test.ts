// SPDX-License-Identifier: Apache-2.0
/** Tests how `simulate` and `check` word the facts that the manifests lack, for one object and for several. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import {
  formatEndpointSliceYaml,
  formatL2AdYaml,
  formatNodeYaml,
  formatPoolYaml,
  formatServiceYaml,
} from '../../../test/framework/builders/manifest-builders.ts'
import { parseSimulateArgs } from '../../../test/framework/run-simulate.ts'
import { RESERVATION_ANNOTATION } from '../../model/pool/reservation.ts'
import { runCheck } from '../check/main.ts'
import type { Assumption } from './disruption.ts'
import { runSimulate } from './main.ts'

const directory = mkdtempSync(join(tmpdir(), 'metallb-assumptions-'))
const file = join(directory, 'input.yaml')
after(() => rmSync(directory, { recursive: true }))

const LAN = formatPoolYaml('lan', '192.0.2.100/30') + formatL2AdYaml()
const BY_LABEL =
  formatPoolYaml(
    'lan',
    '192.0.2.100/30',
    ', serviceAllocation: { namespaceSelectors: [{ matchLabels: { team: a } }] }',
  ) + formatL2AdYaml()

const formatTenant = (namespace: string) => formatServiceYaml('web', '', `, namespace: ${namespace}`)
const formatReserved = (name: string) =>
  formatServiceYaml(name, '', `, annotations: { ${RESERVATION_ANNOTATION}: ${name} }`)
const formatChecked = (name: string) =>
  formatServiceYaml(name, '', ', annotations: { metallb.io/healthCheckNodePort: "8080" }') +
  formatEndpointSliceYaml(name, 'n1')
const formatNotReady = (name: string) =>
  `${formatNodeYaml(name)}status: { conditions: [{ type: Ready, status: "False" }] }\n`

const SIMULATE_CASES = [
  {
    name: 'one Namespace',
    code: 'namespaces',
    text: BY_LABEL + formatTenant('blog'),
    expected:
      'The labels of Namespace blog are unknown, so the simulation assumes only the label kubernetes.io/metadata.name. Pools select namespaces by label, so add the Namespaces to these files.',
  },
  {
    name: 'two Namespaces',
    code: 'namespaces',
    text: BY_LABEL + formatTenant('blog') + formatTenant('shop'),
    expected:
      'The labels of Namespaces blog and shop are unknown, so the simulation assumes only the label kubernetes.io/metadata.name. Pools select namespaces by label, so add the Namespaces to these files.',
  },
  {
    name: 'one Service',
    code: 'healthChecks',
    text: LAN + formatChecked('a'),
    expected:
      'The simulation cannot run the health check (annotation healthCheckNodePort) of Service default/a. It assumes that the check passes on every node.',
  },
  {
    name: 'two Services',
    code: 'healthChecks',
    text: LAN + formatChecked('a') + formatChecked('b'),
    expected:
      'The simulation cannot run the health check (annotation healthCheckNodePort) of Services default/a and default/b. It assumes that the check passes on every node.',
  },
  {
    name: 'one Node',
    code: 'readiness',
    text: LAN + formatNotReady('n1'),
    expected:
      'Node n1 is not ready, so the simulation chooses it last to announce an address. In a real cluster, a node is chosen last only if it has never been ready since its speaker started.',
  },
  {
    name: 'two Nodes',
    code: 'readiness',
    text: LAN + formatNotReady('n1') + formatNotReady('n2'),
    expected:
      'Nodes n1 and n2 are not ready, so the simulation chooses them last to announce an address. In a real cluster, a node is chosen last only if it has never been ready since its speaker started.',
  },
]
for (const { name, code, text, expected } of SIMULATE_CASES) {
  test(`simulate words the assumption ${code} for ${name}`, async () => {
    writeFileSync(file, text)

    const { chunks } = await runSimulate(parseSimulateArgs([file, '-o', 'json']))

    const { assumptions }: { assumptions: Assumption[] } = JSON.parse([...chunks].join(''))
    assert.equal(assumptions.find((assumption) => assumption.code === code)?.message, expected)
  })
}

const CHECK_CASES = [
  {
    name: 'one Namespace',
    text: BY_LABEL + formatTenant('blog'),
    expected:
      'which pools Namespace blog may use. Pools select Namespaces by label, so add the Namespaces to these files.',
  },
  {
    name: 'two Namespaces',
    text: BY_LABEL + formatTenant('blog') + formatTenant('shop'),
    expected:
      'which pools Namespaces blog and shop may use. Pools select Namespaces by label, so add the Namespaces to these files.',
  },
  {
    name: 'one AddressReservation',
    text: LAN + formatReserved('a'),
    expected: 'whether the AddressReservation of default/a exists. Add the AddressReservations to these files.',
  },
  {
    name: 'two AddressReservations',
    text: LAN + formatReserved('a') + formatReserved('b'),
    expected:
      'whether the AddressReservations of default/a and default/b exist. Add the AddressReservations to these files.',
  },
]
for (const { name, text, expected } of CHECK_CASES) {
  test(`check says what it cannot check without ${name}`, async () => {
    writeFileSync(file, text)

    const { notChecked } = await runCheck([file], {
      output: 'json',
      strict: false,
      lbClass: [],
      podNetwork: [],
      serviceNetwork: [],
    })

    assert.equal(notChecked.join('\n'), expected)
  })
}
