// SPDX-License-Identifier: Apache-2.0
/** What the configuration of kube-proxy means for addresses that are announced on Layer 2. */
import type { Remedy } from './finding.ts'

/** Where kubeadm keeps the configuration. Distributions without this ConfigMap set flags, which nobody can read here. */
export const KUBE_PROXY = { namespace: 'kube-system', name: 'kube-proxy' } as const
export const KUBE_PROXY_KEY = 'config.conf'

/** sed reads the file as kubeadm writes it; kube-proxy reads its configuration only when it starts. */
const CURE = [
  'kubectl -n kube-system get configmap kube-proxy -o yaml',
  "sed 's/strictARP: false/strictARP: true/'",
  'kubectl apply -f - && kubectl -n kube-system rollout restart daemonset kube-proxy',
].join(' | ')

const WRONG =
  'kube-proxy is in IPVS mode without strictARP, so every node answers ARP requests for the address of every Service'

/** Returns what is wrong with this KubeProxyConfiguration (YAML); null if nothing is. '' is no configuration. */
export function strictArpFlaw(text: string): Remedy | null {
  if (valueOf('mode', text) !== 'ipvs' || valueOf('strictARP', text) === 'true') return null
  if (text.includes('strictARP: false')) return { message: WRONG, fix: CURE }
  const message = `${WRONG}; set ipvs.strictARP to true in ConfigMap kube-proxy of kube-system, and restart kube-proxy`
  return { message, fix: '' }
}

/** The value of the only field with this name; the daemon has no parser for YAML. */
function valueOf(field: string, text: string): string {
  return new RegExp(`^\\s*"?${field}"?:\\s*["']?(\\w*)`, 'm').exec(text)?.[1] ?? ''
}
