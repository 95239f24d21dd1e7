// SPDX-License-Identifier: Apache-2.0
/** Checks the installation: kube-proxy, the webhooks and the CRDs. */

import { getSeverity } from '../../findings/catalogue.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { checkStrictArp } from '../../findings/kube-proxy-strict-arp.ts'
import { hasOutdatedCrd } from '../../findings/speaker-findings.ts'
import { formatTime } from '../../lib/time-format.ts'
import { buildTransitionNote } from '../rollout.ts'
import { API_ACCESS_CHECKS } from './api-access.ts'
import { type CheckOutcome, type ClusterSnapshot, type DoctorCheck, defineCheck, summarizeFindings } from './check.ts'
import { isControllerInTransition } from './pods.ts'
import { listLiveSpeakerStates, reportNoSpeakerStates } from './speaker-reports.ts'

const DAY_MS = 86_400_000
/**
 * Remaining validity below which the webhook certificate is reported. The controller renews its certificate 90 days
 * before expiry, and cert-manager usually 30 days before.
 */
const CERT_EXPIRY_THRESHOLD_MS = 14 * DAY_MS

const NO_WEBHOOKS = { notApplicable: 'the controller serves no webhooks' }

export const INSTALLATION_CHECKS: readonly DoctorCheck[] = [
  ...API_ACCESS_CHECKS,
  { group: 'cluster', subject: 'kube-proxy', inputs: ['ControllerReport'], run: checkKubeProxy },
  defineCheck({ group: 'cluster', subject: 'Webhooks', inputs: ['ControllerReport'], run: checkWebhooks }),
  defineCheck({
    group: 'cluster',
    subject: 'Webhook certificate',
    inputs: ['ControllerReport'],
    run: checkCertificate,
  }),
  defineCheck({
    group: 'cluster',
    subject: 'Admission policy',
    inputs: ['ControllerReport'],
    isInstalled: ({ isGuardEnforced }) => isGuardEnforced !== undefined,
    run: checkGuardPolicy,
  }),
  {
    group: 'cluster',
    subject: 'Obsolete resource kinds',
    inputs: ['ControllerReport'],
    run: checkObsoleteKinds,
  },
  { group: 'cluster', subject: 'ConfigurationState CRD', run: checkCrdVersion },
]

function checkKubeProxy({ kubeProxy }: ClusterSnapshot): CheckOutcome {
  if ('error' in kubeProxy) return { unknown: kubeProxy.error }
  if (kubeProxy.value === '') return { notApplicable: 'the cluster has no kube-proxy ConfigMap' }

  const problem = checkStrictArp(kubeProxy.value)
  const findings: Finding[] = problem
    ? [{ ...problem, code: 'strictArpOff', severity: getSeverity('strictArpOff') }]
    : []
  return summarizeFindings(findings, {
    passed: 'not configured to answer ARP requests for Services',
    failed: 'IPVS mode without strictARP',
  })
}

function checkObsoleteKinds({ obsoleteKinds }: ClusterSnapshot): CheckOutcome {
  if ('error' in obsoleteKinds) return { unknown: obsoleteKinds.error }
  return summarizeFindings(
    obsoleteKinds.value.map((remediation) => ({ ...remediation, code: 'obsoleteKind', severity: 'warning' })),
    { passed: 'none found', failed: 'left by an earlier installation' },
  )
}

function checkWebhooks(snapshot: ClusterSnapshot<'ControllerReport'>): CheckOutcome {
  const { webhookError, certificate, nowMs, webhookCalledAtMs = nowMs } = snapshot
  if ('error' in webhookError) return { unknown: webhookError.error }

  const callError = webhookError.value
  if (callError === null) {
    const servesWebhooks = Boolean(certificate)
    return servesWebhooks ? { findings: [], summary: 'no failed call from the API server' } : NO_WEBHOOKS
  }

  const error = `The error was ${JSON.stringify(callError)}.`
  if (isControllerInTransition(snapshot, nowMs) || isControllerInTransition(snapshot, webhookCalledAtMs)) {
    const note = buildTransitionNote(`A webhook call failed while a controller was starting or stopping. ${error}`)
    return { findings: [note], summary: 'a call failed while a controller was starting or stopping' }
  }

  const message =
    `The API server cannot call the webhooks that validate the configuration. ${error} ` +
    'Let the API server reach port 9443 of the controllers. ' +
    "Check that the caBundle of the ValidatingWebhookConfiguration matches the controllers' certificate."
  return {
    findings: [createFinding('webhookUnreachable', message, { sinceMs: webhookCalledAtMs })],
    summary: 'unreachable from the API server',
  }
}

function checkGuardPolicy({ isGuardEnforced = { value: null } }: ClusterSnapshot<'ControllerReport'>): CheckOutcome {
  if ('error' in isGuardEnforced) return { unknown: isGuardEnforced.error }
  const isEnforced = isGuardEnforced.value
  if (isEnforced === null) return { notApplicable: 'Kubernetes before 1.30 has no admission policies' }

  const message =
    'The ValidatingAdmissionPolicy that restricts the controller is not in effect. ' +
    'The API server accepted a dry run that the policy should deny. ' +
    "If the controller's token is stolen, only RBAC limits what the thief can change. " +
    "Install the policy, its binding and the controller's ClusterRole again."
  return summarizeFindings(isEnforced ? [] : [createFinding('guardPolicyInactive', message)], {
    passed: 'applies to the controller',
    failed: 'does not apply to the controller',
  })
}

function checkCertificate({ certificate, namespace, nowMs }: ClusterSnapshot<'ControllerReport'>): CheckOutcome {
  if (!certificate) return NO_WEBHOOKS

  const { endMs, secret } = certificate
  const expiry = `${endMs < nowMs ? 'expired' : 'expires'} at ${formatTime(endMs)}`
  if (endMs - nowMs > CERT_EXPIRY_THRESHOLD_MS) return { findings: [], summary: expiry }

  const isManagedExternally = secret === ''
  const hint = isManagedExternally
    ? 'Renew the files in --cert-dir.'
    : 'Delete the Secret of the certificate, so that the controller creates a new one.'
  const message = `The webhook certificate ${expiry}, and has not been renewed. ${hint}`
  const fix = isManagedExternally ? '' : `kubectl -n ${namespace} delete secret ${secret}`
  return { findings: [createFinding('certificateExpires', message, { fix })], summary: 'not renewed' }
}

function checkCrdVersion(snapshot: ClusterSnapshot): CheckOutcome {
  const states = listLiveSpeakerStates(snapshot)
  if (states.length === 0) return reportNoSpeakerStates(snapshot)
  if (!states.some(hasOutdatedCrd)) return { findings: [], summary: 'no speaker reports missing status fields' }

  const message =
    'The ConfigurationState CRD is older than the speakers. ' +
    'The speakers therefore cannot report probe results, drain results, or why a Service is not announced. ' +
    'If the other CRDs are outdated too, the API server drops newer fields such as spec.gateways. ' +
    'Update the CRDs, then restart the speakers.'
  return { findings: [createFinding('crdOutdated', message)], summary: 'outdated' }
}
