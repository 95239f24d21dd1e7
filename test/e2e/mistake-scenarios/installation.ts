// SPDX-License-Identifier: Apache-2.0
/** Scenarios in which a part of the installation is missing. */
import assert from 'node:assert/strict'
import { waitForReadyPods } from '../../framework/cluster/e2e-fixture.ts'
import { applyLanPool, KUBECTL_METALLB_SYSTEM, STATUS_COMMAND } from '../mistake-builders.ts'
import { waitForCommand } from './run-round.ts'
import type { ScenarioRound } from './scenario.ts'

const RENDER_FORWARDING_SPEAKER =
  'helm template metallb deploy/helm/metallb -n metallb-system -f deploy/manifests/values.yaml ' +
  '--set speaker.connectionForwarding=true --show-only templates/speaker.yaml'
const LIST_SPEAKERS = `${KUBECTL_METALLB_SYSTEM} get pods -l component=speaker -o wide`
/** Matches the line of a speaker Pod whose nftables agent does not run, and captures its node. */
const INCOMPLETE_POD = / [01]\/2 .*? (node-\d) /

export const MISSING_IMAGE_ROUND: ScenarioRound = {
  name: 'a missing image of the nftables agent',
  scenarios: [
    {
      name: 'status names the container whose image is missing while the speaker beside it runs',
      async prepare({ cluster }) {
        for (const node of cluster.nodes) {
          const images = (await node.runCtr('images', 'list', '--quiet')).split('\n')
          await node.runCtr('images', 'remove', ...images.filter((image) => image.includes('/connections:')))
        }
      },
      // The rollout stops at the first node.
      inject: (admin) => admin.mustRun(`${RENDER_FORWARDING_SPEAKER} | kubectl apply -f -`),
      finding: {
        code: 'containerFailing',
        contains: [/container connections/, /ImagePullBackOff|ErrImagePull/, /load/],
      },
      async verify(admin) {
        const [, node] = INCOMPLETE_POD.exec(await admin.mustRun(LIST_SPEAKERS)) ?? []
        assert.ok(node, 'no speaker Pod has two containers')
        const contains = [/container connections/, new RegExp(node)]
        const lacks = /no speaker runs|has no live speaker/
        for (const line of [STATUS_COMMAND, `kubectl metallb explain node ${node}`])
          await waitForCommand(admin, { line, status: 1, contains, lacks }, 0)
        await waitForCommand(
          admin,
          { line: 'kubectl metallb explain service web', contains: [/announced by/], lacks },
          0,
        )
      },
      async repair(admin) {
        await admin.mustRun('kubectl apply -k deploy/manifests')
        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} rollout status daemonset/speaker --timeout=60s`)
      },
    },
  ],
}

const NAMES_CRD = [/ipaddresspools/, /crdMissing/]
/** What the commands must not state about a cluster that they could not read. */
const EMPTY_CLUSTER = /none that this load balancer handles|0 of 0 can announce|create an IPAddressPool/

export const MISSING_CRD_ROUND: ScenarioRound = {
  name: 'a deleted CRD',
  scenarios: [
    {
      name: 'status reports a deleted CRD before and after all Pods are restarted',
      inject: (admin) => admin.mustRun('kubectl delete crd ipaddresspools.metallb.io'),
      finding: { code: 'crdMissing', contains: [/ipaddresspools/, /Restart nothing/] },
      commands: [
        { line: `${KUBECTL_METALLB_SYSTEM} get configurationstate controller -o yaml`, contains: [/ipaddresspools/] },
      ],
      async verify(admin) {
        const [ip = ''] = await admin.waitForAddresses('web')
        await admin.waitForClient(ip, 'succeeds')
        await admin.mustRun(`${KUBECTL_METALLB_SYSTEM} delete pods --all`)
        await admin.waitForOutput(`${KUBECTL_METALLB_SYSTEM} get pods`, /(Running.*){5}/)
        for (const line of [STATUS_COMMAND, 'kubectl metallb doctor'])
          await waitForCommand(admin, { line, status: 1, contains: NAMES_CRD, lacks: EMPTY_CLUSTER })
      },
      async repair(admin) {
        await admin.mustRun('kubectl apply -k deploy/manifests')
        await waitForReadyPods(admin.cluster, 'deployments', 'controller', 2)
        await applyLanPool(admin)
        await waitForReadyPods(admin.cluster, 'daemonsets', 'speaker', 3)
      },
    },
  ],
}
