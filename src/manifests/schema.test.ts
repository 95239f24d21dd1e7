// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../lib/kube-object.ts'
import { SCHEMA_PROBLEM_CODES, type SchemaValidationResult, validateStructure } from './schema.ts'

const META = { name: 'subject', namespace: 'metallb-system', labels: {}, annotations: {} }

function validate(kind: string, sections: unknown, apiVersion = 'metallb.io/v1beta1'): SchemaValidationResult {
  const object: KubeObject = Object.assign({ apiVersion, kind, metadata: META }, sections)
  return validateStructure(object)
}

const validatePeer = (spec: unknown) => validate('BGPPeer', { spec }, 'metallb.io/v1beta2')
const validatePool = (spec: unknown) => validate('IPAddressPool', { spec })
const listMessages = ({ problems }: SchemaValidationResult) =>
  problems.map(({ severity, field, message }) => [severity, field, message])

const DEFAULTING_CASES: [name: string, checked: () => SchemaValidationResult, spec: unknown][] = [
  [
    'defaults autoAssign of a pool to true',
    () => validatePool({ addresses: [] }),
    { addresses: [], autoAssign: true, avoidBuggyIPs: false },
  ],
  [
    'treats null as an absent field',
    () => validatePool({ addresses: [], autoAssign: null, serviceAllocation: null }),
    { addresses: [], autoAssign: true, avoidBuggyIPs: false },
  ],
  [
    'keeps explicit values instead of defaults',
    () => validatePool({ addresses: [], autoAssign: false, avoidBuggyIPs: true }),
    { addresses: [], autoAssign: false, avoidBuggyIPs: true },
  ],
  [
    'defaults the aggregation lengths to /32 and /128',
    () => validate('BGPAdvertisement', { spec: {} }),
    { aggregationLength: 32, aggregationLengthV6: 128 },
  ],
  [
    'defaults the peerPort of a v1beta2 BGPPeer to 179',
    () => validatePeer({ myASN: 1 }),
    { myASN: 1, peerPort: 179, disableMP: false, dualStackAddressFamily: false },
  ],
  [
    'sets no default peerPort for a v1beta1 BGPPeer',
    () => validate('BGPPeer', { spec: { myASN: 1, peerASN: 2, peerAddress: 'a' } }),
    { myASN: 1, peerASN: 2, peerAddress: 'a' },
  ],
  [
    'applies nested defaults only if their parent field is present',
    () => validatePeer({ myASN: 1, passwordSecret: { name: 's' }, gracefulRestart: { enabled: true } }),
    {
      myASN: 1,
      peerPort: 179,
      disableMP: false,
      dualStackAddressFamily: false,
      passwordSecret: { name: 's', key: 'password' },
      gracefulRestart: { enabled: true, restartTime: '120s' },
    },
  ],
  ['applies no defaults without a spec', () => validate('L2Advertisement', {}), undefined],
]
for (const [name, run, spec] of DEFAULTING_CASES) {
  test(`validateStructure ${name}`, () => {
    const result = run()
    assert.deepEqual(result.problems, [])
    assert.ok(result.ok)
    assert.deepEqual(result.object['spec'], spec)
  })
}

const MESSAGE_CASES: [name: string, checked: () => SchemaValidationResult, expected: string[][]][] = [
  [
    'a quoted number',
    () => validatePeer({ myASN: '64500' }),
    [
      [
        'error',
        'spec.myASN',
        'this is the string "64500", expected a whole number from 0 to 4294967295; remove the quotes',
      ],
    ],
  ],
  [
    'a number out of range',
    () => validatePeer({ myASN: 1, peerPort: 20000 }),
    [
      [
        'error',
        'spec.peerPort',
        'this is the number 20000, expected a whole number from 1 to 16384; choose a number in this range',
      ],
    ],
  ],
  [
    'a fractional number',
    () => validatePeer({ myASN: 1.5 }),
    [
      [
        'error',
        'spec.myASN',
        'this is the number 1.5, expected a whole number from 0 to 4294967295; leave the fraction out',
      ],
    ],
  ],
  [
    '"yes" instead of a boolean',
    () => validatePool({ addresses: [], autoAssign: 'yes' }),
    [['error', 'spec.autoAssign', 'this is the string "yes", expected true or false; write true, without quotes']],
  ],
  [
    'a single address instead of a list',
    () => validatePool({ addresses: '192.0.2.0/24' }),
    [
      [
        'error',
        'spec.addresses',
        'this is the string "192.0.2.0/24", expected a list of strings; put each entry on a line of its own that starts with "- "',
      ],
    ],
  ],
  [
    'a number instead of a string',
    () => validate('Community', { spec: { communities: [{ name: 'a', value: 64512.1 }] } }),
    [['error', 'spec.communities[0].value', 'this is the number 64512.1, expected a string; put it in quotes']],
  ],
  [
    'a misspelled enum value',
    () => validatePeer({ myASN: 1, dynamicASN: 'Externl' }),
    [
      [
        'error',
        'spec.dynamicASN',
        'this is the string "Externl", expected one of "internal", "external"; did you mean "external"?',
      ],
    ],
  ],
  [
    'a null list entry',
    () => validatePool({ addresses: ['192.0.2.0/24', null] }),
    [['error', 'spec.addresses[1]', 'this is empty (null), expected a string; fill it in or remove it']],
  ],
  [
    'a missing spec',
    () => validate('IPAddressPool', {}),
    [
      [
        'error',
        'spec',
        'this is missing, expected a map with the fields addresses, allowExternalIPs, announceClasses, autoAssign, avoidBuggyIPs, retainFor, serviceAllocation; add it',
      ],
    ],
  ],
  [
    'a misspelled required field',
    () => validatePool({ adresses: [] }),
    [
      ['error', 'spec.addresses', 'this is missing, expected a list of strings; add it'],
      ['warning', 'spec.adresses', 'unknown field adresses, which kubectl rejects; did you mean addresses?'],
    ],
  ],
  [
    'a field of another API version',
    () => validate('BGPPeer', { spec: { myASN: 1, peerASN: 2, peerAddress: 'a', vrf: 'red' } }),
    [
      [
        'warning',
        'spec.vrf',
        'unknown field vrf, which kubectl rejects; it belongs to metallb.io/v1beta2, change apiVersion or remove it',
      ],
    ],
  ],
  [
    'a field of another kind',
    () => validate('Community', { spec: { weight: 1 } }),
    [['warning', 'spec.weight', 'unknown field weight, which kubectl rejects; remove it, or use one of communities']],
  ],
  [
    'an unknown top-level field',
    () => validate('L2Advertisement', { Spec: {} }),
    [['warning', 'Spec', 'unknown field Spec, which kubectl rejects; did you mean spec?']],
  ],
  [
    'a metadata field at the top level',
    () => validate('L2Advertisement', { labels: {} }),
    [['warning', 'labels', 'unknown field labels, which kubectl rejects; move it into metadata']],
  ],
  [
    'a label value that is not a string',
    () => validate('L2Advertisement', { metadata: { name: 'a', labels: { 'example.com/zone': true } } }),
    [['error', 'metadata.labels["example.com/zone"]', 'this is the boolean true, expected a string; put it in quotes']],
  ],
  [
    'a name with a path traversal',
    () => validate('L2Advertisement', { metadata: { name: '../../etc/passwd' } }),
    [
      [
        'error',
        'metadata.name',
        'this is the string "../../etc/passwd", expected a name of lower-case letters, digits, "-" and ".", at most 253 long; choose such a value',
      ],
    ],
  ],
  [
    'a missing name',
    () => validate('L2Advertisement', { metadata: { generateName: 'a-' } }),
    [
      [
        'error',
        'metadata.name',
        'this is missing, expected a name of lower-case letters, digits, "-" and ".", at most 253 long; add it',
      ],
    ],
  ],
  [
    'missing metadata',
    () => validate('L2Advertisement', { metadata: null }),
    [
      [
        'error',
        'metadata',
        'this is missing, expected a map with a name, and where needed labels and annotations; add it',
      ],
    ],
  ],
  [
    'a numeric password, without echoing it',
    () => validatePeer({ myASN: 1, password: 12345 }),
    [['error', 'spec.password', 'this is a number, expected a string; put it in quotes']],
  ],
  [
    'a password in passwordSecret, without echoing it',
    () => validatePeer({ myASN: 1, passwordSecret: 'hunter2' }),
    [
      [
        'error',
        'spec.passwordSecret',
        'this is a string, expected a map with the fields key, name, namespace; write its fields below it, each on an indented line of its own',
      ],
    ],
  ],
  [
    'a long invalid value, truncating it',
    () => validatePeer({ myASN: 1, nodeSelectors: 'x'.repeat(1e6) }),
    [
      [
        'error',
        'spec.nodeSelectors',
        `this is the string "${'x'.repeat(60)}…", expected a list of maps; put each entry on a line of its own that starts with "- "`,
      ],
    ],
  ],
  [
    'the obsolete AddressPool kind',
    () => validate('AddressPool', {}),
    [
      [
        'error',
        'kind',
        'AddressPool was replaced by IPAddressPool; move its spec.addresses to an IPAddressPool, and announce that with an L2Advertisement (protocol layer2) or a BGPAdvertisement (protocol bgp)',
      ],
    ],
  ],
  [
    'a misspelled kind',
    () => validate('IPAdressPool', {}),
    [['error', 'kind', 'metallb.io has no kind IPAdressPool; did you mean IPAddressPool?']],
  ],
  [
    'an unknown kind',
    () => validate('__proto__', {}),
    [
      [
        'error',
        'kind',
        'metallb.io has no kind __proto__; use one of BFDProfile, BGPAdvertisement, BGPPeer, BGPSessionState, Community, ConfigurationState, IPAddressPool, L2Advertisement, ServiceBGPStatus, ServiceL2Status',
      ],
    ],
  ],
  [
    'a metallb.io kind in the fleet API group',
    () => validate('IPAddressPool', {}, 'fleet.metallb.io/v1alpha1'),
    [['error', 'apiVersion', 'IPAddressPool has no version fleet.metallb.io/v1alpha1; use metallb.io/v1beta1']],
  ],
  [
    'a GlobalService in the metallb.io group',
    () => validate('GlobalService', {}),
    [['error', 'apiVersion', 'GlobalService has no version metallb.io/v1beta1; use fleet.metallb.io/v1alpha1']],
  ],
  [
    'an unknown kind in the fleet API group',
    () => validate('Cluster', {}, 'fleet.metallb.io/v1alpha1'),
    [['error', 'kind', 'fleet.metallb.io has no kind Cluster; use one of GlobalService']],
  ],
  [
    'an unknown API version',
    () => validate('BGPPeer', {}, 'metallb.io/v1'),
    [['error', 'apiVersion', 'BGPPeer has no version metallb.io/v1; use metallb.io/v1beta1 or metallb.io/v1beta2']],
  ],
]
for (const [name, run, expected] of MESSAGE_CASES) {
  test(`validateStructure explains ${name}`, () => assert.deepEqual(listMessages(run()), expected))
}

test('validateStructure reports all problems of an object at once', () => {
  const fields = validatePeer({
    peerASN: -1,
    peerPort: 0,
    vrf: 1,
    nodeSelectors: [{ matchLabels: { a: 1, b: 2 } }, 'x'],
  })
  assert.deepEqual(fields.problems.map(({ field }) => field).toSorted(), [
    'spec.myASN',
    'spec.nodeSelectors[0].matchLabels.a',
    'spec.nodeSelectors[0].matchLabels.b',
    'spec.nodeSelectors[1]',
    'spec.peerASN',
    'spec.peerPort',
    'spec.vrf',
  ])
})

test('validateStructure prunes unknown fields at every depth without modifying its input', () => {
  const spec = { addresses: [], serviceAllocation: { priority: 1, prio: 2 }, zone: { deep: {} } }
  const before = structuredClone(spec)
  const result = validatePool(spec)
  assert.deepEqual(
    result.problems.map(({ field, code, severity }) => [field, code, severity]),
    [
      ['spec.serviceAllocation.prio', 'unknownField', 'warning'],
      ['spec.zone', 'unknownField', 'warning'],
    ],
  )
  assert.ok(result.ok)
  assert.deepEqual(result.object['spec'], {
    addresses: [],
    serviceAllocation: { priority: 1 },
    autoAssign: true,
    avoidBuggyIPs: false,
  })
  assert.deepEqual(spec, before)
})

test('validateStructure defaults labels and annotations to empty maps', () => {
  const result = validate('L2Advertisement', { metadata: { name: 'a', labels: null, creationTimestamp: null } })
  assert.ok(result.ok)
  assert.deepEqual(result.object.metadata, { name: 'a', namespace: '', labels: {}, annotations: {} })
})

test('validateStructure attributes problems to the given reference, or to the object by default', () => {
  const ref = { kind: 'IPAddressPool', namespace: 'n', name: 'other' }
  const object: KubeObject = { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata: META }
  assert.deepEqual(validateStructure(object, ref).problems[0]?.object, ref)
  assert.deepEqual(validateStructure(object).problems[0]?.object, {
    kind: 'IPAddressPool',
    namespace: 'metallb-system',
    name: 'subject',
  })
})

test('validateStructure returns objects of other API groups unchanged', () => {
  for (const apiVersion of ['v1', 'apps/v1', 'frrk8s.metallb.io/v1beta1', 'metallb.io.example.com/v1']) {
    const object: KubeObject = { apiVersion, kind: 'BGPPeer', metadata: META, spec: null }
    assert.deepEqual(validateStructure(object), { ok: true, object, problems: [] })
  }
})

test("validateStructure accepts the maximum int64 as a pool's available address count", () => {
  const status = JSON.parse('{"assignedIPv4":0,"assignedIPv6":0,"availableIPv4":0,"availableIPv6":9223372036854775807}')
  assert.deepEqual(validate('IPAddressPool', { spec: { addresses: [] }, status }).problems, [])
})

test('validateStructure reports exactly the codes in SCHEMA_PROBLEM_CODES', () => {
  const codes = [validatePool({ x: 1 }), validate('Pool', {})].flatMap(({ problems }) =>
    problems.map(({ code }) => code),
  )
  assert.deepEqual([...new Set(codes)].toSorted(), [...SCHEMA_PROBLEM_CODES].toSorted())
})
