// SPDX-License-Identifier: Apache-2.0
/** Scenarios in which the exit status must stay 0: unusual setups that work, and a mistake that no node can see. */
import assert from 'node:assert/strict'
import { mention } from '../../framework/mention.ts'
import {
  buildL2Advertisement,
  buildPool,
  buildService,
  IPS_ANNOTATION,
  KUBECTL_METALLB_SYSTEM,
  POOL_ANNOTATION,
} from './builders.ts'
import { waitForCommand } from './run-round.ts'
import {
  buildBgpService,
  buildL2Service,
  formatRoutedIp,
  routeClientViaRouter,
  type ScenarioRound,
  selectNode,
} from './scenario.ts'

const NODE_1_IP = '192.168.1.11'
const EXPLAIN_OWN = {
  line: 'kubectl metallb explain service own',
  status: 0,
  contains: [mention('announced by node-1')],
}
const ANNOUNCED = mention('announced by')
const IMPORT_POLICY = mention('import policy')

export const INTENDED_SETUPS_ROUND: ScenarioRound = {
  name: 'setups that are no reason for an alarm',
  exitStatus: 0,
  scenarios: [
    {
      name: 'status exits with 0 for a routed Layer 2 pool whose warning is acknowledged',
      isRepresentative: true,
      prepare: ({ cluster }) => cluster.client.run(['ip', 'route', 'add', '192.168.20.1', 'dev', 'eth0']),
      async inject(admin) {
        await admin.apply(...buildL2Service('routed', '192.168.20.1/32'))
        await admin.mustRun(
          `${KUBECTL_METALLB_SYSTEM} annotate ipaddresspool routed metallb.io/acknowledged-warnings=poolOutsideNetworks`,
        )
      },
      finding: { code: 'poolOutsideNetworks', acknowledgedBy: 'IPAddressPool routed' },
      commands: [{ line: 'kubectl metallb explain service routed', status: 0, contains: [ANNOUNCED] }],
      verify: (admin) => admin.waitForClient('192.168.20.1', 'succeeds'),
    },
    {
      name: 'explain marks no fault for a second pool with autoAssign: false',
      inject: (admin) => admin.apply(buildPool('spare', '192.168.1.130/32'), buildL2Advertisement('spare')),
      commands: [{ line: 'kubectl metallb explain service web', status: 0, contains: [ANNOUNCED], lacks: /✗/ }],
    },
    {
      name: "status exits with 0 for a Service that gets its node's own address from a dedicated pool, and then requests it",
      async prepare(admin) {
        await admin.apply(...buildL2Service('own', `${NODE_1_IP}/32`, { advertisement: selectNode('node-1') }))
        assert.deepEqual(await admin.waitForAddresses('own'), [NODE_1_IP])
        await waitForCommand(admin, EXPLAIN_OWN)
      },
      inject: (admin) => admin.apply(buildService('own', { [POOL_ANNOTATION]: 'own', [IPS_ANNOTATION]: NODE_1_IP })),
      commands: [EXPLAIN_OWN],
      verify: (admin) => admin.waitForClient(NODE_1_IP, 'succeeds'),
    },
    {
      name: "doctor lists the router's import policy as not checked while the router discards the routes",
      async prepare(admin) {
        await admin.startRouter(4, 64500, { discardsRoutes: true })
        await routeClientViaRouter(admin, 4)
      },
      async inject(admin) {
        await admin.apply(...buildBgpService('filtered', 4))
        await admin.waitForOutput('kubectl metallb peers', /(Established.*){3}/)
      },
      commands: [
        { line: 'kubectl metallb doctor', status: 0, contains: [mention('Not checked', 'import policy')] },
        { line: 'kubectl metallb explain peer filtered', status: 0, contains: [IMPORT_POLICY] },
        { line: 'kubectl metallb explain service filtered', status: 0, contains: [IMPORT_POLICY] },
      ],
      async verify(admin) {
        assert.deepEqual(await admin.waitForAddresses('filtered'), [formatRoutedIp(4)])
        await admin.waitForClient(formatRoutedIp(4), 'fails')
      },
    },
  ],
}
