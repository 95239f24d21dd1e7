// SPDX-License-Identifier: Apache-2.0
/**
 * `kubectl metallb` with answers that somebody has forged: nothing of them becomes a command, a line of ours or a sequence that
 * the terminal obeys. kubectl is a stand-in, so that each of its answers can be forged; test/cluster/ has the real one.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'

const PLUGIN = join(import.meta.dirname, '../../bin/kubectl-metallb')
const SHELLS = ['sh', 'bash']
/** Title and screen by ESC and by U+009B, a byte that is no UTF-8, a return, a backspace, and a text that runs backwards. */
const HOSTILE = '\\033]0;OWNED\\007\\033[2J\\302\\2332J\\2332J\\r\\b\\342\\200\\256\\033[8m'
const OBEYED = /[^\n\t\P{Cc}]|[\p{Cf}\ufffd]/u
/** Beside the one that a case forges. */
const HONEST: Readonly<Record<string, string>> = {
  'get lease': 'controller-1_uid_x',
  'get node ': '',
  'get configurationstates': 'node n1 is drained',
  servicel2statuses: 'layer2 d/a n1\\n',
  'get service .*ingress': '192.0.2.1:80',
  'get pods': 'speaker-2 n2\\n',
  'status.cluster}|': 'default|a||192.0.2.1||',
  'status.cluster}': 'a',
  'status.traffic}|': 'a|2|a serves; b stands by',
  'get deployments,': 'Deployment/shop=2 app=shop\\n',
  'go-template.*spec.selector': ' app=shop\\n',
  'get service .*spec.ports': '80',
}

function run(shell: string, args: readonly string[], forged: Readonly<Record<string, string>>) {
  const directory = scratchDirectory('kubectl-output')
  const answers = [...Object.entries(forged), ...Object.entries(HONEST)].map(([asked, answer]) => {
    const say = answer.startsWith('!') ? `printf '${answer.slice(1)}\\n' >&2; exit 1` : `printf -- '${answer}'`
    return `if expr " $*" : '.*${asked}' >/dev/null; then ${say}; exit; fi\n`
  })
  const scripts = {
    kubectl: `#!/bin/sh\nprintf '%s\\n' "$*" >>${directory}/asked\n${answers.join('')}`,
    curl: '#!/bin/sh\nprintf 200\n',
    sleep: '#!/bin/sh\n',
  }
  for (const [name, script] of Object.entries(scripts)) writeFileSync(join(directory, name), script, { mode: 0o755 })
  const env = { ...process.env, PATH: `${directory}:${process.env['PATH']}` }
  const { status, stdout, stderr } = spawnSync(shell, [PLUGIN, ...args], { env, encoding: 'utf8', timeout: 100_000 })
  return { status, stdout, stderr, asked: readFileSync(join(directory, 'asked'), { encoding: 'utf8', flag: 'a+' }) }
}

/** Name, arguments, what is forged, the exit status, what is printed, and what kubectl must not be asked for. */
type Case = readonly [string, readonly string[], Readonly<Record<string, string>>, number, RegExp, RegExp?]
const CASES: readonly Case[] = [
  ['an error of the API server', ['undrain', 'n1'], { annotate: `!no${HOSTILE}pe` }, 2, /^no.*pe\n$/],
  [
    'the stored statuses, if no fleet controller answers',
    ['fleet', 'status'],
    { exec: '!no answer within 5 s', 'get globalservices': `UPDATED\\n5m${HOSTILE}\\n` },
    1,
    /no answer within 5 s\n.*UPDATED is their age:\nUPDATED\n5m/,
  ],
  [
    'what the Pod prints',
    ['status'],
    { exec: `a${HOSTILE}b\\n\\033[31mred\\033[39m\\n` },
    0,
    /^a.*b\n\[31mred\[39m\n$/,
  ],
  ['a name that is typed', ['drain', '\u001b[2J'], {}, 2, /^kubectl metallb: .*\n$/],
  [
    'a log line',
    ['logs', 'x'],
    { logs: `[pod/s/s] {"ts":"T","level":"info","msg":"${HOSTILE}","a":"x"}\\n` },
    0,
    /^T s /,
  ],
  [
    'a reason with a line like ours',
    ['fleet', 'drain', 'a'],
    { 'get globalservices.*message': `d/a\\ta\\t"a serves${HOSTILE}\\\\nmoved  d/b: b"\\n` },
    1,
    /^stays {2}d\/a: a serves[^\n]*\n$/,
  ],
  [
    'the same in a test',
    ['fleet', 'failover-test', 'shop'],
    { 'status.traffic}|': 'b|2|b serves\\npassed: others took over' },
    2,
    /^kubectl metallb: [^\n]*passed: others took over\n$/,
  ],
  ['a Service that is a flag', ['failover-test', 'service', 'd/-A'], {}, 2, /name of the Service is refused/, /./],
  ['a GlobalService that is a flag', ['fleet', 'failover-test', 'd/-A'], {}, 2, /GlobalService is refused/, /./],
  ['a node that is a flag', ['undrain', '--all'], {}, 2, /name of the node is refused/, /./],
  ['a Pod that is a flag', ['status'], { 'get lease': '--kubeconfig=/x' }, 2, /Pod is refused/, /^exec/m],
  [
    'a node that is a path',
    ['failover-test', 'service', 'd/a'],
    { servicel2: 'layer2 d/a ../x\\n' },
    2,
    /node is refused/,
    /^ann/m,
  ],
  [
    'an address that is a command',
    ['failover-test', 'service', 'd/a', '--client', 'ssh client'],
    { 'get service .*ingress': '192.0.2.1;id:80' },
    2,
    /address of d\/a is refused/,
  ],
  [
    'a Deployment that is a command',
    ['fleet', 'failover-test', 'shop'],
    { 'get deployments,': 'Deployment/shop;id=2 app=shop\\n' },
    2,
    /name of a Deployment or StatefulSet is refused/,
    /^scale/m,
  ],
  [
    'a host name that is more',
    ['fleet', 'failover-test', 'shop'],
    { 'status.cluster}|': 'default|a|||{x,y}.example/?|' },
    2,
    /address or name of default\/shop is refused/,
  ],
]

for (const [name, args, forged, expected, printed, forbidden] of CASES) {
  test(name, () => {
    for (const shell of SHELLS) {
      const { status, stdout, stderr, asked } = run(shell, args, forged)
      assert.match(stdout + stderr, printed)
      assert.doesNotMatch(stdout + stderr, OBEYED)
      assert.equal(status, expected)
      if (forbidden) assert.doesNotMatch(asked, forbidden)
    }
  })
}

test('a drain after which no cluster serves has not moved anything', () => {
  // Only the first look comes before the annotation.
  const traffic = `'"$(grep -q annotate "\${0%/*}/asked" || echo a)"'`
  const forged = { 'get globalservices.*message': `d/a\\t${traffic}\\t"no cluster serves"\\n` }
  const { status, stdout } = run('sh', ['fleet', 'drain', 'a'], forged)
  assert.deepEqual([status, stdout], [1, 'lost   d/a: no cluster serves\n'])
})

test('explain address: a speaker asks the network, or the one that it names, and the controller gets the answers', () => {
  const { asked, status } = run('sh', ['explain', 'address', '192.0.2.1'], {
    'get pods': 'speaker-1 n1\\nspeaker-2 n2\\nspeaker-3 n3\\n',
    'speaker-1 .*who-has': '{"instead":"n3"}\\n',
    'speaker-3 .*who-has': '{"node":"n3"}\\n',
  })
  assert.deepEqual([status, asked.match(/speaker-\d/g)], [0, ['speaker-1', 'speaker-3']])
  assert.match(asked, /controller-1 .* explain address 192\.0\.2\.1 --heard=\{"node":"n3"\}\n$/)
})
