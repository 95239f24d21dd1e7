// SPDX-License-Identifier: Apache-2.0
/** Selects the proxy for an API server from HTTPS_PROXY, HTTP_PROXY and NO_PROXY, as kubectl does. */
import { isSameIp, parseIp } from '../../net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import { getAddress } from './proxy-tunnel.ts'

const NEVER_PROXIED = ['localhost', '127.0.0.0/8', '::1/128']

/** Returns the URL of the proxy through which `server` is reached, or undefined for a direct connection. */
export function findProxyUrl(server: URL, env: NodeJS.ProcessEnv): string | undefined {
  const getVariable = (name: string): string => env[name] || env[name.toLowerCase()] || ''
  const proxy = getVariable(server.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY')
  const exclusions = [...NEVER_PROXIED, ...getVariable('NO_PROXY').toLowerCase().split(',')]

  if (proxy === '' || exclusions.some((entry) => isExcluded(server, entry.trim()))) return undefined
  return proxy.includes('://') ? proxy : `http://${proxy}`
}

/** Evaluates one entry of NO_PROXY: `*`, a CIDR, or an IP address or domain with an optional port. */
function isExcluded(server: URL, entry: string): boolean {
  if (entry === '*') return true

  const { host, port: serverPort } = getAddress(server)
  const hostIp = parseIp(host)
  const cidr = parseCidr(entry)
  if (cidr) return hostIp !== undefined && isIpInCidrPrefix(cidr, hostIp)

  const { name, port } = splitHostPort(entry)
  if (name === '') return false
  if (port && Number(port) !== serverPort) return false

  // Addresses are not compared as text, because an IPv6 address has several spellings.
  const ip = parseIp(name)
  if (ip) return hostIp !== undefined && isSameIp(ip, hostIp)

  // `.example.com` and `*.example.com` match only subdomains, while `example.com` also matches itself.
  const domain = name.replace(/^\*\./, '.')
  return domain.startsWith('.') ? host.endsWith(domain) : host === domain || host.endsWith(`.${domain}`)
}

/** Splits `[IPv6]`, `[IPv6]:port` or `host:port`. Any other entry is a name without a port. */
function splitHostPort(entry: string): Readonly<{ name: string; port: string | undefined }> {
  const match = /^\[(.*)\](?::(\d+))?$/.exec(entry) ?? /^([^:]*):(\d+)$/.exec(entry)
  return { name: match?.[1] ?? entry, port: match?.[2] }
}
