// An HTTP client that costs little, because it shares the cores with the server.

import { createConnection } from 'node:net'
import { eventOf } from './events.js'

const END_OF_HEAD = '\r\n\r\n'
/** Node sends an empty body as one chunk of no bytes. */
const END_OF_RESPONSE = `${END_OF_HEAD}0${END_OF_HEAD}`

export interface Load {
  port: number
  connections: number
  requests: number
  visitsPerRequest: number
  /** The visits get consecutive ids from this one. */
  firstId: number
}

/** Each connection sends its next request once the last is answered. Rejects at any answer but 202. */
export async function postVisits({ port, connections, requests, visitsPerRequest, firstId }: Load): Promise<void> {
  let sent = 0
  function nextRequest(): string {
    const first = firstId + visitsPerRequest * sent++
    const body = JSON.stringify(Array.from({ length: visitsPerRequest }, (_, at) => eventOf(first + at)))
    return `POST /visits HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}${END_OF_HEAD}${body}`
  }
  const runConnection = () =>
    new Promise<void>((resolve, reject) => {
      const socket = createConnection({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1')
      let response = ''
      function next(): void {
        response = ''
        if (sent < requests) return void socket.write(nextRequest())
        resolve()
        socket.destroy()
      }
      socket.on('connect', next).on('error', reject)
      socket.on('close', () => reject(new Error('the server has closed a connection')))
      socket.on('data', (chunk) => {
        response += chunk
        if (!response.endsWith(END_OF_RESPONSE)) return
        if (response.startsWith('HTTP/1.1 202')) next()
        else socket.destroy(new Error(`the server has answered ${response.split('\r\n')[0]}`))
      })
    })
  await Promise.all(Array.from({ length: connections }, runConnection))
}
