// Node's proxy setting. Node applies it only to its global agents, and each thread has its own.

import http from 'node:http'
import https from 'node:https'

/** The variables that `http.Agent` takes as `proxyEnv`. */
export type ProxyVariables = Readonly<Record<string, string>>

const PROXY_VARIABLE = /^(https?|no)_proxy$/i

/** The setting in this thread, from `NODE_USE_ENV_PROXY`, `--use-env-proxy` or `http.setGlobalProxyFromEnv`. Undefined without a proxy. */
export function proxyOfThisThread(): ProxyVariables | undefined {
  const agents = [http.globalAgent, https.globalAgent]
  const environments = agents.map((agent) => (agent as { options?: http.AgentOptions }).options?.proxyEnv ?? {})
  const variables = environments.flatMap(Object.entries).filter(([name]) => PROXY_VARIABLE.test(name))
  return variables.length === 0 ? undefined : Object.fromEntries(variables)
}
