// SPDX-License-Identifier: Apache-2.0
/** Keeps the addresses of removed pages working, so that bookmarks and other sites' links still lead to their topic. */
import { getPageUrl } from './pages.ts'

/**
 * Maps each removed page to the page, and optionally the heading, that now covers its topic. The paths are relative to
 * the repository root. Entries are never removed.
 */
export const REDIRECTS: Readonly<Record<string, string>> = {
  'docs/concepts/control-plane-vip.md': 'docs/guides/control-plane-vip.md',
  'docs/concepts/load-balancing.md': 'docs/guides/load-balancing.md#the-path-of-a-packet',
  'docs/concepts/packet-path.md': 'docs/concepts/overview.md#the-packet-path',
  'docs/guides/cli-rbac.md': 'docs/guides/install-cli.md#give-users-access',
  'docs/guides/control-plane-vip/bgp.md': 'docs/guides/control-plane-vip.md#announce-the-address-over-bgp-instead',
  'docs/guides/control-plane-vip/k3s.md': 'docs/guides/control-plane-vip.md#set-it-up-on-k3s',
  'docs/guides/control-plane-vip/migration.md': 'docs/guides/migrate-control-plane-vip.md',
  'docs/guides/control-plane-vip/rke2.md': 'docs/guides/control-plane-vip.md#set-it-up-on-rke2',
  'docs/guides/home-network.md': 'docs/guides/layer2.md#home-networks',
  'docs/guides/install-calico.md': 'docs/guides/platform-setup.md#calico',
  'docs/guides/install-cilium.md': 'docs/guides/platform-setup.md#cilium',
  'docs/guides/install-k3s.md': 'docs/guides/platform-setup.md#k3s-and-rke2',
  'docs/guides/install-talos.md': 'docs/guides/platform-setup.md#talos',
  'docs/guides/packet-capture.md': 'docs/guides/data-path.md#troubleshoot-with-arping-and-tcpdump',
  'docs/guides/ping.md': 'docs/guides/services.md#answer-ping',
  'docs/guides/rolling-updates.md': 'docs/guides/traffic-policy.md#rolling-updates-without-downtime',
  'docs/guides/traffic-metrics.md': 'docs/guides/monitoring.md#measure-the-traffic-and-bandwidth-of-services',
  'docs/reference/logs.md': 'docs/reference/events.md#logs',
}

/**
 * Returns the HTML of a page that sends the browser to `target`, which is a value of REDIRECTS. Static hosts such as
 * GitHub Pages cannot send an HTTP redirect. `base` starts and ends with a slash.
 */
export function renderRedirect(target: string, base: string): string {
  const [path = '', anchor] = target.split('#')
  const pageUrl = base + getPageUrl(path).slice(1)
  const url = anchor === undefined ? pageUrl : `${pageUrl}#${anchor}`

  return `<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="refresh" content="0; url=${url}">
<link rel="canonical" href="${pageUrl}">
<title>This page has moved</title>
<p>This page has <a href="${url}">moved</a>.</p>
</html>
`
}
