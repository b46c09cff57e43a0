// An HTTP proxy on loopback between a client and the test server. It forwards `Host` unchanged, so signatures stay valid.

import { once } from 'node:events'
import http from 'node:http'
import https from 'node:https'

/**
 * `503`, `reset` and `silence` do not forward the request. `lose-answer` and `cut-answer` let it take effect, and close the connection
 * before the answer or after its first byte.
 *
 * @typedef {'pass' | '503' | 'reset' | 'silence' | 'lose-answer' | 'cut-answer'} Verdict
 * @typedef {{ method: string, url: string, headers: http.IncomingHttpHeaders }} ProxiedRequest
 * @typedef {object} FaultProxy
 * @property {string} endpoint
 * @property {number} delayMs Added to each request.
 * @property {(request: ProxiedRequest) => Verdict | Promise<Verdict>} decide Returning a promise stalls the request.
 * @property {() => void} dropConnections Closes all connections, including those of silenced requests.
 * @property {() => Promise<void>} close
 */

const SLOW_DOWN = '<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>'

/** @param {string} target @param {{ tls?: { key: string, cert: string } }} options @returns {Promise<FaultProxy>} */
export async function startFaultProxy(target, { tls } = {}) {
  const { hostname, port } = new URL(target)
  if (hostname !== '127.0.0.1') throw new Error('the proxy forwards only to loopback')
  const agent = new http.Agent({ keepAlive: true })

  /** @type {http.RequestListener} */
  const serve = async (request, response) => {
    const { method = '', url = '', headers } = request
    const verdict = await proxy.decide({ method, url, headers })
    if (proxy.delayMs > 0) await new Promise((resolve) => setTimeout(resolve, proxy.delayMs))
    if (verdict === 'reset' || request.destroyed) return void response.destroy()
    if (verdict === 'silence') return void request.resume()
    if (verdict === '503') return void request.resume().on('end', () => response.writeHead(503).end(SLOW_DOWN))
    const forwarded = http.request({ hostname, port, method, path: url, headers, agent }, (answer) => {
      answer.on('error', () => response.destroy())
      if (verdict === 'lose-answer') return void response.destroy()
      response.writeHead(answer.statusCode ?? 502, answer.headers)
      if (verdict === 'pass') return void answer.pipe(response)
      answer.once('readable', () => response.write(answer.read(1) ?? '', () => response.destroy()))
    })
    forwarded.on('error', () => response.destroy())
    response.on('close', () => response.writableFinished || forwarded.destroy())
    request.pipe(forwarded)
  }

  const server = tls === undefined ? http.createServer(serve) : https.createServer(tls, serve)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = /** @type {import('node:net').AddressInfo} */ (server.address())
  /** @type {FaultProxy} */
  const proxy = {
    endpoint: `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${address.port}`,
    delayMs: 0,
    decide: () => 'pass',
    dropConnections: () => server.closeAllConnections(),
    async close() {
      const closed = once(server.close(), 'close')
      server.closeAllConnections()
      agent.destroy()
      await closed
    },
  }
  return proxy
}
