// SPDX-License-Identifier: Apache-2.0
/** Lists the contexts of a kubeconfig for shell completion. */
import { KubeConfig } from '@kubernetes/client-node'

/** Returns the names of the contexts, or none if the kubeconfig cannot be read. */
export function listContextNames({ kubeconfig }: Readonly<{ kubeconfig?: string }>): string[] {
  const config = new KubeConfig()
  try {
    if (kubeconfig === undefined) config.loadFromDefault()
    else config.loadFromFile(kubeconfig)
  } catch {
    return []
  }
  return config.getContexts().map(({ name }) => name)
}
