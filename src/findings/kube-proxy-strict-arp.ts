// SPDX-License-Identifier: Apache-2.0
/** Checks that kube-proxy in IPVS mode has strictARP enabled, which Layer 2 announcements require. */
import type { Remediation } from './finding.ts'

/**
 * The ConfigMap in which kubeadm stores the kube-proxy configuration. Distributions without it use flags, which cannot
 * be read here.
 */
export const KUBE_PROXY_CONFIG_MAP = { namespace: 'kube-system', name: 'kube-proxy' } as const
export const KUBE_PROXY_CONFIG_KEY = 'config.conf'

/**
 * Command that enables strictARP. The sed expression matches kubeadm's formatting, and the restart is needed because
 * kube-proxy reads its configuration only at startup.
 */
const FIX_COMMAND = [
  'kubectl -n kube-system get configmap kube-proxy -o yaml',
  "sed 's/strictARP: false/strictARP: true/'",
  'kubectl apply -f - && kubectl -n kube-system rollout restart daemonset kube-proxy',
].join(' | ')

/** Bounds what the controller's report quotes of the configuration. */
const MAX_VALUE_CHARS = 20
const STRICT_ARP_MESSAGE =
  'kube-proxy is in IPVS mode without strictARP. Every node therefore answers ARP requests for the address of every Service.'

/**
 * Checks a KubeProxyConfiguration (YAML, or '' if there is none). Returns a suggested fix if kube-proxy uses IPVS
 * without strictARP, and null otherwise.
 */
export function checkStrictArp(text: string): Remediation | null {
  if (readYamlScalar('mode', text) !== 'ipvs' || readYamlScalar('strictARP', text) === 'true') return null
  if (text.includes('strictARP: false')) return { message: STRICT_ARP_MESSAGE, fix: FIX_COMMAND }

  const message = `${STRICT_ARP_MESSAGE} Set ipvs.strictARP to true in the ConfigMap kube-system/kube-proxy, and restart kube-proxy.`
  return { message, fix: '' }
}

/** Reduces a KubeProxyConfiguration (YAML) to the settings that `checkStrictArp` reads. '' (there is none) stays ''. */
export function extractStrictArpSettings(text: string): string {
  if (text === '') return ''
  const quote = (field: string) => JSON.stringify(readYamlScalar(field, text).slice(0, MAX_VALUE_CHARS))

  // The suggested command applies only to kubeadm's exact spelling.
  const strictArp = text.includes('strictARP: false') ? 'false' : quote('strictARP')
  return `mode: ${quote('mode')}\nstrictARP: ${strictArp}\n`
}

/**
 * Returns the scalar value of a uniquely named YAML field. It uses a regular expression because the daemon has no YAML
 * parser.
 */
function readYamlScalar(field: string, text: string): string {
  return new RegExp(`^\\s*"?${field}"?:\\s*["']?(\\w*)`, 'm').exec(text)?.[1] ?? ''
}
