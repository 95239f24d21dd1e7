// SPDX-License-Identifier: Apache-2.0
/**
 * Tests `kubectl metallb` against forged API responses: no untrusted text may become a command, a fake output line or a
 * terminal control sequence. kubectl is a stub, so that each of its replies can be forged; the cluster tests use the
 * real one.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
const SHELLS = ['sh', 'bash']
/**
 * Terminal injection payload: set-title and clear-screen sequences through ESC and U+009B, an invalid UTF-8 byte, a
 * carriage return, a backspace, and a right-to-left override.
 */
const TERMINAL_INJECTION = '\\033]0;OWNED\\007\\033[2J\\302\\2332J\\2332J\\r\\b\\342\\200\\256\\033[8m'
const CONTROL_CHARACTER = /[^\n\t\P{Cc}]|[\p{Cf}\ufffd]/u
/** Replies of the kubectl stub for all calls that a case does not forge, by argument pattern. */
const DEFAULT_REPLIES: Readonly<Record<string, string>> = {
  'get lease': 'controller-1_uid_x',
  'get node ': '',
  'get configurationstates': 'node n1 is drained',
  servicel2statuses: 'layer2 d/a n1\\n',
  'get service .*ingress': '192.0.2.1:80',
  'get pods': 'speaker-2 n2\\n',
  'status.cluster}|': 'default|a||192.0.2.1||',
  'status.cluster}': 'a',
  'status.traffic}|': 'a|2|b|a serves; b is on standby',
  'get deployments,': 'Deployment/shop=2 app=shop\\n',
  'go-template.*spec.selector': ' app=shop\\n',
  'get service .*spec.ports': '80',
}

function runPlugin(shell: string, args: readonly string[], forged: Readonly<Record<string, string>>) {
  const directory = createScratchDirectory('kubectl-output')
  const replies = [...Object.entries(forged), ...Object.entries(DEFAULT_REPLIES)].map(([calls, reply]) => {
    const printCommand = reply.startsWith('!') ? `printf '${reply.slice(1)}\\n' >&2; exit 1` : `printf -- '${reply}'`
    return `if expr " $*" : '.*${calls}' >/dev/null; then ${printCommand}; exit; fi\n`
  })
  const scripts = {
    kubectl: `#!/bin/sh\nprintf '%s\\n' "$*" >>${directory}/asked\n${replies.join('')}`,
    curl: '#!/bin/sh\nprintf 200\n',
    sleep: '#!/bin/sh\n',
  }
  for (const [name, script] of Object.entries(scripts)) writeFileSync(join(directory, name), script, { mode: 0o755 })
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const { status, stdout, stderr } = spawnSync(shell, [PLUGIN, ...args], { env, encoding: 'utf8', timeout: 100_000 })
  return { status, stdout, stderr, calls: readFileSync(join(directory, 'asked'), { encoding: 'utf8', flag: 'a+' }) }
}

/**
 * Case name, arguments, forged replies, the exit status, the expected output, and a pattern of kubectl calls that must
 * not happen.
 */
type InjectionCase = readonly [string, readonly string[], Readonly<Record<string, string>>, number, RegExp, RegExp?]
const CASES: readonly InjectionCase[] = [
  [
    'kubectl metallb strips control sequences from an API server error',
    ['undrain', 'n1'],
    { annotate: `!no${TERMINAL_INJECTION}pe` },
    2,
    /^no.*pe\n$/,
  ],
  [
    'kubectl metallb fleet status sanitizes the stored statuses that it shows if no fleet controller responds',
    ['fleet', 'status'],
    { exec: '!no answer within 5 s', 'get globalservices': `UPDATED\\n5m${TERMINAL_INJECTION}\\n` },
    1,
    /no answer within 5 s\n.*UPDATED is their age:\nUPDATED\n5m/,
  ],
  [
    "kubectl metallb strips control sequences from a Pod's output",
    ['status'],
    { exec: `a${TERMINAL_INJECTION}b\\n\\033[31mred\\033[39m\\n` },
    0,
    /^a.*b\n\[31mred\[39m\n$/,
  ],
  [
    'kubectl metallb strips control sequences from a node name argument',
    ['drain', '\u001b[2J'],
    {},
    2,
    /^kubectl metallb: .*\n$/,
  ],
  [
    'kubectl metallb logs strips control sequences from a log line',
    ['logs', 'x'],
    { logs: `[pod/s/s] {"ts":"T","level":"info","msg":"${TERMINAL_INJECTION}","a":"x"}\\n` },
    0,
    /^T s /,
  ],
  [
    'kubectl metallb fleet drain does not let a status message forge an output line',
    ['fleet', 'drain', 'a'],
    { 'get globalservices.*message': `d/a\\ta\\t"a serves${TERMINAL_INJECTION}\\\\nmoved  d/b: b"\\n` },
    1,
    /^stays {2}d\/a: a serves[^\n]*\n$/,
  ],
  [
    'kubectl metallb fleet failover-test does not let a status message forge an output line',
    ['fleet', 'failover-test', 'shop'],
    { 'status.traffic}|': 'b|2||b serves\\npassed: others took over' },
    2,
    /^kubectl metallb: [^\n]*passed: others took over\n$/,
  ],
  [
    'kubectl metallb rejects a Service name that looks like a flag',
    ['failover-test', 'service', 'd/-A'],
    {},
    2,
    /name of the Service is refused/,
    /./,
  ],
  [
    'kubectl metallb rejects a GlobalService name that looks like a flag',
    ['fleet', 'failover-test', 'd/-A'],
    {},
    2,
    /GlobalService is refused/,
    /./,
  ],
  [
    'kubectl metallb rejects a node name that looks like a flag',
    ['undrain', '--all'],
    {},
    2,
    /name of the node is refused/,
    /./,
  ],
  [
    'kubectl metallb rejects a Pod name from the Lease that looks like a flag',
    ['status'],
    { 'get lease': '--kubeconfig=/x' },
    2,
    /Pod is refused/,
    /^exec/m,
  ],
  [
    'kubectl metallb rejects a node name from a status that contains a path',
    ['failover-test', 'service', 'd/a'],
    { servicel2: 'layer2 d/a ../x\\n' },
    2,
    /node is refused/,
    /^ann/m,
  ],
  [
    'kubectl metallb rejects a Service address that contains a shell command',
    ['failover-test', 'service', 'd/a', '--client', 'ssh client'],
    { 'get service .*ingress': '192.0.2.1;id:80' },
    2,
    /address of d\/a is refused/,
  ],
  [
    'kubectl metallb rejects a Deployment name that contains a shell command',
    ['fleet', 'failover-test', 'shop'],
    { 'get deployments,': 'Deployment/shop;id=2 app=shop\\n' },
    2,
    /name of a Deployment or StatefulSet is refused/,
    /^scale/m,
  ],
  [
    'kubectl metallb rejects a hostname that contains URL or glob syntax',
    ['fleet', 'failover-test', 'shop'],
    { 'status.cluster}|': 'default|a|||{x,y}.example/?|' },
    2,
    /address or name of default\/shop is refused/,
  ],
]

for (const [name, args, forged, expected, printed, forbidden] of CASES) {
  test(name, () => {
    for (const shell of SHELLS) {
      const { status, stdout, stderr, calls } = runPlugin(shell, args, forged)
      assert.match(stdout + stderr, printed)
      assert.doesNotMatch(stdout + stderr, CONTROL_CHARACTER)
      assert.equal(status, expected)
      if (forbidden) assert.doesNotMatch(calls, forbidden)
    }
  })
}

test('kubectl metallb fleet drain reports a GlobalService as lost if no cluster serves it afterwards', () => {
  // Cluster a serves only in the first query, which precedes the annotation.
  const traffic = `'"$(grep -q annotate "\${0%/*}/asked" || echo a)"'`
  const forged = { 'get globalservices.*message': `d/a\\t${traffic}\\t"no cluster serves"\\n` }
  const { status, stdout } = runPlugin('sh', ['fleet', 'drain', 'a'], forged)
  assert.deepEqual([status, stdout], [1, 'lost   d/a: no cluster serves\n'])
})

test('kubectl metallb explain address probes through a speaker, follows its redirect, and passes the result to the controller', () => {
  const { calls, status } = runPlugin('sh', ['explain', 'address', '192.0.2.1'], {
    'get pods': 'speaker-1 n1\\nspeaker-2 n2\\nspeaker-3 n3\\n',
    'speaker-1 .*who-has': '{"instead":"n3"}\\n',
    'speaker-3 .*who-has': '{"node":"n3"}\\n',
  })
  assert.deepEqual([status, calls.match(/speaker-\d/g)], [0, ['speaker-1', 'speaker-3']])
  assert.match(calls, /controller-1 .* explain address 192\.0\.2\.1 --who-has-result=\{"node":"n3"\}\n$/)
})
