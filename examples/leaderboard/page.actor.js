// A web server inside an actor. The actor has its own thread, and can open sockets there.
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { defineActor } from 'walrus-log'

/**
 * @typedef {import('./board.actor.js').Place} Place
 * @typedef {{ show(places: Place[]): void, address(): string }} Page
 */

const HEADERS = {
  'content-type': 'text/event-stream',
  // Otherwise Express's compression() and nginx hold the events back.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
}

export default defineActor(
  /** @param {import('walrus-log').ActorContext<Page, { port: number }>} context */
  ({ args: { port } }) => {
    /** @type {Set<import('node:http').ServerResponse>} */
    const readers = new Set()
    let last = ''
    let html = ''
    const server = createServer((request, response) => {
      if (request.url !== '/events') {
        response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(html)
        return
      }
      response.writeHead(200, HEADERS)
      if (last !== '') response.write(last)
      readers.add(response)
      response.on('close', () => readers.delete(response))
    })
    return {
      async onStart() {
        html = await readFile(new URL('./page.html', import.meta.url), 'utf8')
        server.listen(port, '127.0.0.1')
        await once(server, 'listening')
      },
      show(places) {
        last = `data: ${JSON.stringify(places)}\n\n`
        for (const reader of readers) reader.write(last)
      },
      address() {
        const address = server.address()
        return `http://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/`
      },
      async onStop() {
        for (const reader of readers) reader.end()
        server.close()
        server.closeAllConnections()
        await once(server, 'close')
      },
    }
  },
)
