// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../lib/kube-object.ts'
import { SCHEMA_PROBLEM_CODES, type SchemaValidationResult, validateAgainstCrdSchema } from './validate-against-crd.ts'

const META = { name: 'subject', namespace: 'metallb-system', labels: {}, annotations: {} }

function validate(kind: string, sections: unknown, apiVersion = 'metallb.io/v1beta1'): SchemaValidationResult {
  const object: KubeObject = Object.assign({ apiVersion, kind, metadata: META }, sections)
  return validateAgainstCrdSchema(object)
}

const validatePeer = (spec: unknown) => validate('BGPPeer', { spec }, 'metallb.io/v1beta2')
const validatePool = (spec: unknown) => validate('IPAddressPool', { spec })
const listMessages = ({ problems }: SchemaValidationResult) =>
  problems.map(({ severity, field, message }) => [severity, field, message])

const DEFAULTING_CASES: Readonly<{ name: string; run: () => SchemaValidationResult; spec: unknown }>[] = [
  {
    name: 'defaults autoAssign of a pool to true',
    run: () => validatePool({ addresses: [] }),
    spec: { addresses: [], autoAssign: true, avoidBuggyIPs: false },
  },
  {
    name: 'treats null as an absent field',
    run: () => validatePool({ addresses: [], autoAssign: null, serviceAllocation: null }),
    spec: { addresses: [], autoAssign: true, avoidBuggyIPs: false },
  },
  {
    name: 'keeps explicit values instead of defaults',
    run: () => validatePool({ addresses: [], autoAssign: false, avoidBuggyIPs: true }),
    spec: { addresses: [], autoAssign: false, avoidBuggyIPs: true },
  },
  {
    name: 'defaults the aggregation lengths to /32 and /128',
    run: () => validate('BGPAdvertisement', { spec: {} }),
    spec: { aggregationLength: 32, aggregationLengthV6: 128 },
  },
  {
    name: 'defaults the peerPort of a v1beta2 BGPPeer to 179',
    run: () => validatePeer({ myASN: 1 }),
    spec: { myASN: 1, peerPort: 179, disableMP: false, dualStackAddressFamily: false },
  },
  {
    name: 'sets no default peerPort for a v1beta1 BGPPeer',
    run: () => validate('BGPPeer', { spec: { myASN: 1, peerASN: 2, peerAddress: 'a' } }),
    spec: { myASN: 1, peerASN: 2, peerAddress: 'a' },
  },
  {
    name: 'applies nested defaults only if their parent field is present',
    run: () => validatePeer({ myASN: 1, passwordSecret: { name: 's' }, gracefulRestart: { enabled: true } }),
    spec: {
      myASN: 1,
      peerPort: 179,
      disableMP: false,
      dualStackAddressFamily: false,
      passwordSecret: { name: 's', key: 'password' },
      gracefulRestart: { enabled: true, restartTime: '120s' },
    },
  },
  { name: 'applies no defaults without a spec', run: () => validate('L2Advertisement', {}), spec: undefined },
]
for (const { name, run, spec } of DEFAULTING_CASES) {
  test(`when validating a manifest against its CRD schema, validateAgainstCrdSchema ${name}`, () => {
    const result = run()
    assert.deepEqual(result.problems, [])
    assert.ok(result.ok)
    assert.deepEqual(result.object['spec'], spec)
  })
}

const MESSAGE_CASES: Readonly<{ name: string; run: () => SchemaValidationResult; expected: string[][] }>[] = [
  {
    name: 'a quoted number',
    run: () => validatePeer({ myASN: '64500' }),
    expected: [
      [
        'error',
        'spec.myASN',
        'The value is the string "64500", but must be a whole number from 0 to 4294967295. Remove the quotes.',
      ],
    ],
  },
  {
    name: 'a number out of range',
    run: () => validatePeer({ myASN: 1, peerPort: 20000 }),
    expected: [
      [
        'error',
        'spec.peerPort',
        'The value is the number 20000, but must be a whole number from 1 to 16384. Choose a number in this range.',
      ],
    ],
  },
  {
    name: 'a fractional number',
    run: () => validatePeer({ myASN: 1.5 }),
    expected: [
      [
        'error',
        'spec.myASN',
        'The value is the number 1.5, but must be a whole number from 0 to 4294967295. Leave the fraction out.',
      ],
    ],
  },
  {
    name: '"yes" instead of a boolean',
    run: () => validatePool({ addresses: [], autoAssign: 'yes' }),
    expected: [
      [
        'error',
        'spec.autoAssign',
        'The value is the string "yes", but must be true or false. Write true, without quotes.',
      ],
    ],
  },
  {
    name: 'a single address instead of a list',
    run: () => validatePool({ addresses: '192.0.2.0/24' }),
    expected: [
      [
        'error',
        'spec.addresses',
        'The value is the string "192.0.2.0/24", but must be a list of strings. Put each entry on a line of its own that starts with "- ".',
      ],
    ],
  },
  {
    name: 'a number instead of a string',
    run: () => validate('Community', { spec: { communities: [{ name: 'a', value: 64512.1 }] } }),
    expected: [
      [
        'error',
        'spec.communities[0].value',
        'The value is the number 64512.1, but must be a string. Put it in quotes.',
      ],
    ],
  },
  {
    name: 'a misspelled enum value',
    run: () => validatePeer({ myASN: 1, dynamicASN: 'Externl' }),
    expected: [
      [
        'error',
        'spec.dynamicASN',
        'The value is the string "Externl", but must be one of "internal", "external". Did you mean "external"?',
      ],
    ],
  },
  {
    name: 'a null list entry',
    run: () => validatePool({ addresses: ['192.0.2.0/24', null] }),
    expected: [
      ['error', 'spec.addresses[1]', 'The value is empty (null), but must be a string. Fill it in or remove it.'],
    ],
  },
  {
    name: 'a missing spec',
    run: () => validate('IPAddressPool', {}),
    expected: [
      [
        'error',
        'spec',
        'The value is missing, but must be a map with the fields addresses, allowExternalIPs, announceClasses, autoAssign, avoidBuggyIPs, gateways, loadBalancing, retainFor, serviceAllocation. Add it.',
      ],
    ],
  },
  {
    name: 'a misspelled required field',
    run: () => validatePool({ adresses: [] }),
    expected: [
      ['error', 'spec.addresses', 'The value is missing, but must be a list of strings. Add it.'],
      [
        'warning',
        'spec.adresses',
        'The field adresses is unknown, so kubectl rejects the object. Did you mean addresses?',
      ],
    ],
  },
  {
    name: 'a field of another API version',
    run: () => validate('BGPPeer', { spec: { myASN: 1, peerASN: 2, peerAddress: 'a', vrf: 'red' } }),
    expected: [
      [
        'warning',
        'spec.vrf',
        'The field vrf is unknown, so kubectl rejects the object. The field belongs to metallb.io/v1beta2. Change apiVersion, or remove the field.',
      ],
    ],
  },
  {
    name: 'a field of another kind',
    run: () => validate('Community', { spec: { weight: 1 } }),
    expected: [
      [
        'warning',
        'spec.weight',
        'The field weight is unknown, so kubectl rejects the object. Remove the field, or use one of communities.',
      ],
    ],
  },
  {
    name: 'an unknown top-level field',
    run: () => validate('L2Advertisement', { Spec: {} }),
    expected: [['warning', 'Spec', 'The field Spec is unknown, so kubectl rejects the object. Did you mean spec?']],
  },
  {
    name: 'a metadata field at the top level',
    run: () => validate('L2Advertisement', { labels: {} }),
    expected: [
      [
        'warning',
        'labels',
        'The field labels is unknown, so kubectl rejects the object. Move the field into metadata.',
      ],
    ],
  },
  {
    name: 'a label value that is not a string',
    run: () => validate('L2Advertisement', { metadata: { name: 'a', labels: { 'example.com/zone': true } } }),
    expected: [
      [
        'error',
        'metadata.labels["example.com/zone"]',
        'The value is the boolean true, but must be a string. Put it in quotes.',
      ],
    ],
  },
  {
    name: 'a name with a path traversal',
    run: () => validate('L2Advertisement', { metadata: { name: '../../etc/passwd' } }),
    expected: [
      [
        'error',
        'metadata.name',
        'The value is the string "../../etc/passwd", but must be a name of at most 253 lower-case letters, digits, hyphens and dots. Correct the value.',
      ],
    ],
  },
  {
    name: 'a missing name',
    run: () => validate('L2Advertisement', { metadata: { generateName: 'a-' } }),
    expected: [
      [
        'error',
        'metadata.name',
        'The value is missing, but must be a name of at most 253 lower-case letters, digits, hyphens and dots. Add it.',
      ],
    ],
  },
  {
    name: 'missing metadata',
    run: () => validate('L2Advertisement', { metadata: null }),
    expected: [
      [
        'error',
        'metadata',
        'The value is missing, but must be a map with a name, and optionally labels and annotations. Add it.',
      ],
    ],
  },
  {
    name: 'a numeric password, without echoing it',
    run: () => validatePeer({ myASN: 1, password: 12345 }),
    expected: [['error', 'spec.password', 'The value is a number, but must be a string. Put it in quotes.']],
  },
  {
    name: 'a password in passwordSecret, without echoing it',
    run: () => validatePeer({ myASN: 1, passwordSecret: 'hunter2' }),
    expected: [
      [
        'error',
        'spec.passwordSecret',
        'The value is a string, but must be a map with the fields key, name, namespace. Write its fields below it, each on an indented line of its own.',
      ],
    ],
  },
  {
    name: 'a long invalid value, truncating it',
    run: () => validatePeer({ myASN: 1, nodeSelectors: 'x'.repeat(1e6) }),
    expected: [
      [
        'error',
        'spec.nodeSelectors',
        `The value is the string "${'x'.repeat(60)}…", but must be a list of maps. Put each entry on a line of its own that starts with "- ".`,
      ],
    ],
  },
  {
    name: 'the obsolete AddressPool kind',
    run: () => validate('AddressPool', {}),
    expected: [
      [
        'error',
        'kind',
        'AddressPool was replaced by IPAddressPool. Move its spec.addresses to an IPAddressPool. Then add an L2Advertisement if the protocol was layer2, or a BGPAdvertisement if it was bgp.',
      ],
    ],
  },
  {
    name: 'a misspelled kind',
    run: () => validate('IPAdressPool', {}),
    expected: [['error', 'kind', 'metallb.io has no kind IPAdressPool. Did you mean IPAddressPool?']],
  },
  {
    name: 'an unknown kind',
    run: () => validate('__proto__', {}),
    expected: [
      [
        'error',
        'kind',
        'metallb.io has no kind __proto__. Use one of BFDProfile, BGPAdvertisement, BGPPeer, BGPSessionState, Community, ConfigurationState, IPAddressPool, L2Advertisement, ServiceBGPStatus, ServiceL2Status.',
      ],
    ],
  },
  {
    name: 'a metallb.io kind in the fleet API group',
    run: () => validate('IPAddressPool', {}, 'fleet.metallb.io/v1alpha1'),
    expected: [
      ['error', 'apiVersion', 'IPAddressPool has no version fleet.metallb.io/v1alpha1. Use metallb.io/v1beta1.'],
    ],
  },
  {
    name: 'a GlobalService in the metallb.io group',
    run: () => validate('GlobalService', {}),
    expected: [
      ['error', 'apiVersion', 'GlobalService has no version metallb.io/v1beta1. Use fleet.metallb.io/v1alpha1.'],
    ],
  },
  {
    name: 'an unknown kind in the fleet API group',
    run: () => validate('Cluster', {}, 'fleet.metallb.io/v1alpha1'),
    expected: [['error', 'kind', 'fleet.metallb.io has no kind Cluster. Use one of GlobalService.']],
  },
  {
    name: 'an unknown API version',
    run: () => validate('BGPPeer', {}, 'metallb.io/v1'),
    expected: [
      ['error', 'apiVersion', 'BGPPeer has no version metallb.io/v1. Use metallb.io/v1beta1 or metallb.io/v1beta2.'],
    ],
  },
]
for (const { name, run, expected } of MESSAGE_CASES) {
  test(`the manifest schema validator gives an explanatory message for ${name}`, () =>
    assert.deepEqual(listMessages(run()), expected))
}

test('validateAgainstCrdSchema reports all problems of an object at once', () => {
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

test('the manifest schema validator prunes unknown fields at every depth without modifying its input', () => {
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

test('the manifest schema validator defaults labels and annotations to empty maps', () => {
  const result = validate('L2Advertisement', { metadata: { name: 'a', labels: null, creationTimestamp: null } })
  assert.ok(result.ok)
  assert.deepEqual(result.object.metadata, { name: 'a', namespace: '', labels: {}, annotations: {} })
})

test('the manifest schema validator attributes problems to the given object reference, or by default to the validated object', () => {
  const ref = { kind: 'IPAddressPool', namespace: 'n', name: 'other' }
  const object: KubeObject = { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata: META }
  assert.deepEqual(validateAgainstCrdSchema(object, ref).problems[0]?.object, ref)
  assert.deepEqual(validateAgainstCrdSchema(object).problems[0]?.object, {
    kind: 'IPAddressPool',
    namespace: 'metallb-system',
    name: 'subject',
  })
})

test("the manifest schema validator returns objects of API groups other than MetalLB's unchanged", () => {
  for (const apiVersion of ['v1', 'apps/v1', 'frrk8s.metallb.io/v1beta1', 'metallb.io.example.com/v1']) {
    const object: KubeObject = { apiVersion, kind: 'BGPPeer', metadata: META, spec: null }
    assert.deepEqual(validateAgainstCrdSchema(object), { ok: true, object, problems: [] })
  }
})

test("validateAgainstCrdSchema accepts the maximum int64 as a pool's available address count", () => {
  const status = JSON.parse('{"assignedIPv4":0,"assignedIPv6":0,"availableIPv4":0,"availableIPv6":9223372036854775807}')
  assert.deepEqual(validate('IPAddressPool', { spec: { addresses: [] }, status }).problems, [])
})

test('the manifest schema validator reports exactly the error codes listed in SCHEMA_PROBLEM_CODES', () => {
  const codes = [validatePool({ x: 1 }), validate('Pool', {})].flatMap(({ problems }) =>
    problems.map(({ code }) => code),
  )
  assert.deepEqual([...new Set(codes)].toSorted(), [...SCHEMA_PROBLEM_CODES].toSorted())
})
