import { once } from 'node:events'
import { createServer } from 'node:net'

/** Below the ephemeral range (from 32,768), so no socket gets one of these ports by chance. */
const FIRST = 12_000
const COUNT = 7_000

let next = process.pid % COUNT

/** @param {number} port @returns {Promise<import('node:net').Server | undefined>} */
async function maybeListen(port) {
  const server = createServer().unref()
  try {
    await once(server.listen(port, '127.0.0.1'), 'listening')
    return server
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'EADDRINUSE') throw error
    return undefined
  }
}

/**
 * Returns a free loopback port that no other test gets until this process exits. As a lock, the process listens on a second port, `COUNT`
 * higher. A node can therefore restart on its port, and an unused address stays unused.
 *
 * @returns {Promise<number>}
 */
export async function reservePort() {
  for (let tried = 0; tried < COUNT; tried++) {
    const port = FIRST + (next++ % COUNT)
    const lock = await maybeListen(port + COUNT)
    const probe = lock && (await maybeListen(port))
    if (probe === undefined) continue
    await once(probe.close(), 'close')
    return port
  }
  throw new Error(`all ports from ${FIRST} to ${FIRST + COUNT} are taken`)
}
