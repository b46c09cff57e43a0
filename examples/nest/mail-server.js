// Stands in for a mail provider. It takes five seconds for each mail, and knows only addresses at example.com.

import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'

createServer(async (request, response) => {
  const to = await text(request).catch(() => '')
  setTimeout(() => response.writeHead(to.endsWith('@example.com') ? 204 : 404).end(), 5000)
}).listen(9000, '127.0.0.1')
