// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readManifests } from '../../../framework/apiserver/apply-manifests.ts'
import type { AuditEvent } from '../../../framework/apiserver/audit-log.ts'
import {
  findPermissionMismatches,
  listAuditedRequests,
  listGrantedPermissions,
} from '../../../framework/apiserver/rbac-audit.ts'

const ACCOUNT = { name: 'robot', namespace: 'home' }
const USER = 'system:serviceaccount:home:robot'
const ROLES = readManifests(`
{kind: ClusterRole, metadata: {name: wide}, rules: [{apiGroups: [''], resources: [services], verbs: [list]}]}
---
{kind: Role, metadata: {name: near, namespace: home}, rules: [
  {apiGroups: [''], resources: [secrets], verbs: [get], resourceNames: [a, b]},
  {apiGroups: [x.io], resources: [things, things/status], verbs: [create]}]}
---
{kind: Role, metadata: {name: near, namespace: elsewhere}, rules: [{apiGroups: [''], resources: [pods], verbs: [get]}]}
---
{kind: ClusterRoleBinding, metadata: {name: w}, roleRef: {kind: ClusterRole, name: wide},
  subjects: [{kind: ServiceAccount, name: robot, namespace: home}, {kind: ServiceAccount, name: other, namespace: home}]}
---
{kind: RoleBinding, metadata: {name: n, namespace: home}, roleRef: {kind: Role, name: near},
  subjects: [{kind: ServiceAccount, name: robot, namespace: home}]}
`)

const EXPECTED_PERMISSIONS = [
  'list services * everywhere',
  'get secrets a home',
  'get secrets b home',
  'create things.x.io * home',
  'create things/status.x.io * home',
]

test('listGrantedPermissions returns the permissions of all roles bound to the account, scoped by their bindings', () => {
  const all = listGrantedPermissions(ACCOUNT, ROLES).map(({ verb, resource, group, name, namespace }) => {
    return `${verb} ${resource}${group && `.${group}`} ${name || '*'} ${namespace || 'everywhere'}`
  })
  assert.deepEqual(all, EXPECTED_PERMISSIONS)
  assert.equal(listGrantedPermissions({ name: 'other', namespace: 'home' }, ROLES).length, 1)
  assert.deepEqual(listGrantedPermissions({ name: 'robot', namespace: 'elsewhere' }, ROLES), [])
})

test('listGrantedPermissions throws for a binding to a missing role', () => {
  const withoutClusterRole = ROLES.filter(({ kind }) => kind !== 'ClusterRole')
  assert.throws(() => listGrantedPermissions(ACCOUNT, withoutClusterRole), /names ClusterRole wide, which is not there/)
})

/** Builds an audit event from `verb resource[.group][/subresource] namespace name status`, where - means none. */
function buildAuditEvent(text: string, username: string = USER): AuditEvent {
  const [verb = '', what = '', namespace = '-', name = '-', code = '200'] = text.split(' ')
  const [whole = '', subresource] = what.split('/')
  const [resource = '', ...group] = whole.split('.')
  const objectRef = {
    resource,
    ...(group.length > 0 && { apiGroup: group.join('.') }),
    ...(subresource !== undefined && { subresource }),
    ...(namespace !== '-' && { namespace }),
    ...(name !== '-' && { name }),
  }
  const time = { requestReceivedTimestamp: '', stageTimestamp: '' }
  return {
    stage: 'ResponseComplete',
    verb,
    requestURI: '/',
    user: { username },
    objectRef,
    responseStatus: { code: Number(code) },
    ...time,
  }
}

const USED = [
  'list services - -',
  'get secrets home a',
  'get secrets home b 404',
  'create things.x.io home t 201',
  'create things.x.io/status home t 201',
]

const CASES: Readonly<{ name: string; events: readonly string[]; mismatches: readonly string[] }>[] = [
  { name: 'findPermissionMismatches reports nothing when every permission is used', events: USED, mismatches: [] },
  {
    name: 'findPermissionMismatches reports an unused permission',
    events: USED.slice(1),
    mismatches: ['robot may list services everywhere and never does'],
  },
  {
    name: 'findPermissionMismatches tracks each resource name of a permission separately',
    events: USED.toSpliced(2, 1),
    mismatches: ['robot may get secrets b in home and never does'],
  },
  {
    name: 'findPermissionMismatches tracks a subresource separately from its resource',
    events: USED.slice(0, -1),
    mismatches: ['robot may create things/status.x.io in home and never does'],
  },
  {
    name: "findPermissionMismatches reports a cluster-wide permission that is used only in the account's namespace",
    events: USED.with(0, 'list services home -'),
    mismatches: ['robot may list services everywhere and does so in home only'],
  },
  {
    name: 'findPermissionMismatches accepts a cluster-wide permission that is used in another namespace',
    events: USED.with(0, 'list services shop -'),
    mismatches: [],
  },
  {
    name: 'findPermissionMismatches reports each distinct denied request once',
    events: [...USED, 'patch nodes - n 403', 'patch nodes - n 403', 'get secrets home c 403'],
    mismatches: ['robot was refused to patch nodes n everywhere', 'robot was refused to get secrets c in home'],
  },
  {
    name: 'findPermissionMismatches treats an apply that creates the object as a use of create',
    events: USED.with(3, 'patch things.x.io home t 201'),
    mismatches: [],
  },
  {
    name: 'findPermissionMismatches does not treat an apply that updates the object as a use of create',
    events: USED.with(3, 'patch things.x.io home t 200'),
    mismatches: ['robot may create things.x.io in home and never does'],
  },
]
for (const { name, events, mismatches } of CASES) {
  test(name, () => {
    const uses = listAuditedRequests(
      USER,
      events.map((text) => buildAuditEvent(text)),
    )
    assert.deepEqual(
      findPermissionMismatches(ACCOUNT, listGrantedPermissions(ACCOUNT, ROLES), uses).toSorted(),
      [...mismatches].toSorted(),
    )
  })
}

test('listAuditedRequests treats a request that a webhook denied as authorized', () => {
  const { responseStatus: _, ...denied } = buildAuditEvent('create things.x.io home t')
  const message = 'admission webhook "x.io" denied the request: no'
  assert.deepEqual(
    listAuditedRequests(USER, [{ ...denied, responseStatus: { code: 403, message } }]).map(({ status }) => status),
    [0],
  )
})

test('listAuditedRequests ignores the requests of other users', () => {
  assert.deepEqual(listAuditedRequests(USER, [buildAuditEvent('list services - -', 'admin')]), [])
})
