// Formats the security section of `walrus cluster status`. Pure.

import type { ClusterStatus } from '@walrus-log/cluster/internal/net/calls/node-calls.js'
import type { ClusterMode, NodeMode } from '@walrus-log/cluster/internal/security/status.js'
import { count, counted } from '../output/numbers.js'
import type { Output } from '../output/output.js'
import { renderTable } from '../output/table.js'

const DAY_MS = 86_400_000
/** How long before an expiry to warn. The same threshold is used in deploy/alerts.yaml. */
const EXPIRY_WARNING_MS = 14 * DAY_MS
const HOSTS_SHOWN_MAX = 10

const CLUSTER_MODES: Record<ClusterMode, string> = {
  none: 'none; the cluster has no secret',
  migrating: "migrating; plain connections are allowed until 'walrus cluster secure'",
  secure: 'secure',
}
const NODE_MODES: Record<NodeMode, string> = { none: 'plain', 'allow-plain': 'TLS and plain', 'tls-only': 'TLS' }

type SecurityStatus = Pick<ClusterStatus, 'nodes' | 'security'>

export function securityLines(
  { nodes, security: mode }: SecurityStatus,
  nowMs: number,
  output: Pick<Output, 'colours' | 'columns'>,
): string[] {
  if (mode === undefined) return []
  const lines = [`security: ${CLUSTER_MODES[mode]}`]
  if (mode !== 'none') {
    const rows = nodes.map(({ id, security }) =>
      security === undefined
        ? [String(id), 'unknown', '', '']
        : [String(id), NODE_MODES[security.mode], security.keyIds.join(' '), hostsText(security.plainClients)],
    )
    lines.push(renderTable(['node', 'accepts', 'keys', 'plain clients'], rows, output))
  }
  return [...lines, ...warningsOf(nodes, nowMs).map((text) => output.colours.yellow(`warning: ${text}`))]
}

export function hostsText(connections: Record<string, number>): string {
  const hosts = Object.entries(connections).map(([host, total]) => `${host} (${count(total)})`)
  const more = hosts.length > HOSTS_SHOWN_MAX ? ` and ${count(hosts.length - HOSTS_SHOWN_MAX)} more` : ''
  return hosts.slice(0, HOSTS_SHOWN_MAX).join(', ') + more || 'none'
}

function warningsOf(nodes: ClusterStatus['nodes'], nowMs: number): string[] {
  const warnings: string[] = []
  for (const { id, security } of nodes) {
    if (security?.isExposed)
      warnings.push(
        `node ${id} listens beyond loopback, and anyone who reaches it can read, write and delete everything`,
      )
    const leftMs = (security?.certificateExpiresMs ?? Number.POSITIVE_INFINITY) - nowMs
    if (leftMs >= EXPIRY_WARNING_MS) continue
    const when = leftMs <= 0 ? 'has expired' : `expires within ${counted(Math.ceil(leftMs / DAY_MS), 'day')}`
    warnings.push(`the --tls-cert of node ${id} ${when}; replace its files`)
  }
  const keys = new Set(nodes.map(({ security }) => security?.keyIds.join()).filter(Boolean))
  if (keys.size > 1) warnings.push("the nodes' secret files differ; copy the same one to each")
  return warnings
}
