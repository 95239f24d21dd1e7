// SPDX-License-Identifier: Apache-2.0
/** Lets a test run the CLI with only the chart's operator role and the permission to drain. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { NAMESPACE } from '../../../framework/apiserver/credentials.ts'
import { bind, grantDrainPermissions } from './cli-fixture.ts'

const name = 'metallb-operator'

/** Binds the role and returns a kubeconfig that impersonates the operator. The RBAC manifests must be installed. */
export async function createOperatorKubeconfig(server: ApiServer): Promise<string> {
  await applyManifests(server.client, [
    ...readInstallManifests().filter(({ metadata }) => metadata.name === name),
    bind('operator', { kind: 'ClusterRole', name }),
    bind('operator', { kind: 'Role', name }, NAMESPACE),
    ...grantDrainPermissions('operator'),
  ])
  const kubeconfig = join(server.directory, 'impersonated-operator.kubeconfig')
  const config: { users: [{ user: { as?: string } }] } = JSON.parse(readFileSync(server.kubeconfig, 'utf8'))
  config.users[0].user.as = 'system:serviceaccount:default:operator'
  writeFileSync(kubeconfig, JSON.stringify(config))
  return kubeconfig
}
