// SPDX-License-Identifier: Apache-2.0
/** Lists what test files need before they enter their sandbox, in which nothing can be downloaded. */
import { execFileSync } from 'node:child_process'
import { join, matchesGlob, relative } from 'node:path'

export type SandboxRequirement = Readonly<{
  /** Glob pattern of the test files, relative to test/. */
  files: string
  /** Runs outside the sandbox. The test inherits the environment variables that it sets. */
  prepare?: () => unknown
  /** Command prefix of the test process, inside the sandbox. */
  wrapper?: readonly string[]
}>

const ROOT = join(import.meta.dirname, '../../..')

/** Adds the test addresses, and drops all capabilities that a speaker lacks. */
const AS_SPEAKER = `for address in fd00::1 fd00:1::1 fd00:1::2 fd00:2::1; do ip address add $address/128 dev lo nodad; done
exec setpriv --bounding-set -all,+net_raw --inh-caps -all,+net_raw "$@"`

const REQUIREMENTS: readonly SandboxRequirement[] = [
  { files: 'integration/contract/accept-rate-limit.test.ts', wrapper: ['sh', '-ec', AS_SPEAKER, 'sh'] },
  {
    files: 'integration/contract/interrupted-dumps.test.ts',
    wrapper: ['env', `LD_PRELOAD=${join(ROOT, 'build/test/integration/contract/interrupt-dump.so')}`],
  },
  {
    files: 'integration/{apiserver/**,netns/address-in-use.*}',
    prepare: () => build('tools/third-party/build-kubernetes api'),
  },
  {
    files: 'integration/apiserver/guides/gateways.*',
    prepare: () => {
      process.env['GATEWAY_API_DEFINITIONS'] = build('tools/third-party/build-gateway-api')
    },
  },
  {
    files: 'integration/apiserver/load-balancing/*',
    prepare: () => build('tools/third-party/build-kubernetes node'),
  },
  {
    files: 'integration/apiserver/load-balancing/redispatch*',
    prepare: () => {
      process.env['FIREWALL_PACKAGES'] = build('tools/third-party/unpack-firewalls')
    },
  },
  {
    files: 'integration/apiserver/{fleet/@(external-dns|fleet-monitoring),install/helm-objects}.*',
    prepare: () => build('tools/third-party/build-helm'),
  },
  {
    files: '{integration/apiserver/fleet/external-dns.*,matrix/ingress-and-availability-guides.*}',
    prepare: () => build('tools/third-party/build-external-dns'),
  },
  {
    files: '{integration/netns/mixed-versions.*,integration/interop/default-gateway.long.*,e2e/upgrade/*}',
    prepare: () => {
      process.env['METALLB_RELEASED_DIRECTORY'] = build('tools/test/build-released-version')
    },
  },
  {
    files: 'integration/{apiserver/fleet/*,interop/@(balancer|fleet-dns).*}',
    prepare: () => build('tools/third-party/unpack-debian chart'),
  },
  { files: 'integration/interop/fleet-dns.*', prepare: () => build('tools/third-party/build-coredns') },
  { files: '{e2e,matrix}/**', prepare: () => build('tools/third-party/unpack-gcc') },
  { files: '{e2e,matrix}/*', prepare: () => build('tools/third-party/build-kubernetes node') },
  {
    files: '{e2e,matrix}/!(api-failover.*|hardened-pods.*)',
    prepare: () => build('tools/third-party/build-helm'),
  },
  {
    files:
      '{e2e/!(api-failover.*|hardened-pods.*),matrix/@(ingress-and-availability-guides|lifecycle|rolling-updates).*}',
    prepare: () => build('make image'),
  },
  { files: '{e2e/hardened-pods.*,matrix/doc-pages.*}', prepare: () => build('make image-debug') },
  { files: 'e2e/@(connections|healthy-cluster).*', prepare: () => build('make build') },
  { files: 'e2e/kubeadm.*', prepare: () => build('tools/third-party/build-kubernetes kubeadm') },
  { files: 'e2e/upgrade/run-directory.*', prepare: () => build('tools/third-party/build-kubernetes api') },
  {
    files: 'e2e/upgrade/@(helm|manifests).*',
    prepare: () => {
      build('tools/third-party/build-kubernetes node && tools/third-party/build-helm && make image')
      build('tools/test/build-released-version images')
    },
  },
  { files: 'matrix/platforms/*', prepare: () => build('tools/third-party/build-kubernetes api') },
  { files: 'matrix/platforms/network-policies.*', prepare: () => build('tools/third-party/build-helm') },
  {
    files: 'matrix/{platforms/kubelets.*,argo-cd/*}',
    prepare: () => build('tools/third-party/build-kubernetes node && tools/third-party/build-helm && make image'),
  },
  {
    files: 'matrix/argo-cd/*',
    prepare: () => {
      process.env['ARGO_CD_BINARIES'] = build('tools/third-party/install-argo-cd')
    },
  },
  { files: 'matrix/quickstart.*', prepare: () => import('../cluster/prepare-quickstart.ts') },
  { files: 'matrix/release.*', prepare: () => import('../cluster/prepare-release.ts') },
]

/** Returns the requirements of a test file, in the order in which they are to be prepared. */
export function findSandboxRequirements(testFile: string): readonly SandboxRequirement[] {
  return REQUIREMENTS.filter(({ files }) => matchesGlob(relative(join(ROOT, 'test'), testFile), files))
}

/** Runs a shell command in the project root and returns its trimmed stdout. Its progress and errors go to stderr. */
function build(command: string): string {
  return execFileSync('sh', ['-c', command], {
    cwd: ROOT,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
    maxBuffer: 1 << 26,
  }).trim()
}
