// SPDX-License-Identifier: Apache-2.0
/** Lets a test run the CLI with only the chart's operator role, restricted by its admission policy. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../../src/cli/cluster/connect.ts'
import type { ApiServer } from '../../framework/apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../../framework/apiserver/apply-manifests.ts'
import { NAMESPACE } from '../../framework/apiserver/credentials.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import { bind } from './cli-fixture.ts'

const name = 'metallb-operator'

/** Binds the role and returns a kubeconfig that impersonates the operator. The RBAC manifests must be installed. */
export async function createOperatorKubeconfig(server: ApiServer): Promise<string> {
  await applyManifests(server.client, [
    ...readInstallManifests().filter(({ metadata }) => metadata.name === name),
    bind('operator', { kind: 'ClusterRole', name }),
    bind('operator', { kind: 'Role', name }, NAMESPACE),
  ])
  const kubeconfig = join(server.directory, 'impersonated-operator.kubeconfig')
  const config: { users: [{ user: { as?: string } }] } = JSON.parse(readFileSync(server.kubeconfig, 'utf8'))
  config.users[0].user.as = 'system:serviceaccount:default:operator'
  writeFileSync(kubeconfig, JSON.stringify(config))
  await waitForPolicy(kubeconfig)
  return kubeconfig
}

/** Waits until RBAC allows a request that the admission policy then denies, which shows that both are in effect. */
async function waitForPolicy(kubeconfig: string): Promise<void> {
  const { api } = connect({ kubeconfig }, {})
  const path = `/api/v1/namespaces/${NAMESPACE}/serviceaccounts/metallb-cli/token`
  let outcome = ''
  const isEnforced = async () => {
    outcome = await api.request({ method: 'POST', path, body: { spec: {} } }).then(() => 'allowed', String)
    return outcome.includes('may only request tokens') || undefined
  }
  await pollUntil(isEnforced, () => `the policy ${name} should be enforced: ${outcome}`, 30_000).finally(() =>
    api.close(),
  )
}
