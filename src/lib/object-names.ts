// SPDX-License-Identifier: Apache-2.0
/** The syntax of the names of Kubernetes objects, which follows RFC 1123. */

/** The name of a Namespace or a Service. */
export const DNS_LABEL = /^[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?$/

/** The name of a Node and of most other objects: labels joined by dots, of which only the total length is limited. */
export const DNS_SUBDOMAIN = /^(?=.{1,253}$)[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*$/

/** The `namespace/name` of a Service. */
export const SERVICE_KEY = /^[a-z0-9-]{1,63}\/[a-z0-9-]{1,63}$/
