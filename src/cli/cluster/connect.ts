// SPDX-License-Identifier: Apache-2.0
/** Connects to a cluster with the kubeconfig handling and authentication of `@kubernetes/client-node`. */
import { readFileSync } from 'node:fs'
import { KubeConfig } from '@kubernetes/client-node'
import { getErrorMessage, OperationalError } from '../../lib/errors.ts'
import type { Cluster, ConnectionOptions } from './cluster.ts'
import { findMetallbNamespace } from './installation.ts'
import { KubeconfigApi } from './kubeconfig-api.ts'

/** Creates a client without sending a request. Throws an OperationalError with code `badKubeconfig`. */
export function connect(options: ConnectionOptions): Cluster {
  const config = loadKubeconfig(options)
  const cluster = config.getCurrentCluster()
  if (!cluster) throw new OperationalError({ code: 'badKubeconfig' }, 'the current context has no cluster')
  const api = new KubeconfigApi(config, options)
  let namespace: Promise<string> | undefined
  return {
    api,
    contextName: config.getCurrentContext(),
    server: cluster.server,
    readCertificateAuthority: () => cluster.caData ?? (cluster.caFile ? readFileSync(cluster.caFile, 'base64') : ''),
    objectNamespace: options.namespace ?? config.getContextObject(config.getCurrentContext())?.namespace ?? 'default',
    findMetallbNamespace: () => (namespace ??= findMetallbNamespace(api, options.metallbNamespace)),
  }
}

function loadKubeconfig({ kubeconfig, context }: ConnectionOptions): KubeConfig {
  const config = new KubeConfig()
  try {
    if (kubeconfig === undefined) config.loadFromDefault()
    else config.loadFromFile(kubeconfig)
  } catch (error) {
    throw new OperationalError({ code: 'badKubeconfig' }, `cannot read the kubeconfig: ${getErrorMessage(error)}`)
  }
  if (context === undefined) return config
  if (!config.getContextObject(context))
    throw new OperationalError({ code: 'badKubeconfig' }, `the kubeconfig has no context ${JSON.stringify(context)}`)
  config.setCurrentContext(context)
  return config
}
