import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { Walrus } from 'walrus-log'
import { sendFeed } from './feed.js'

const page = readFileSync(new URL('./page.html', import.meta.url))
const walrus = await Walrus.open(process.env.WALRUS_DATA_DIR, { shared: true })
const scores = await walrus.topic('scores')

createServer((request, response) => {
  if (request.url?.split('?')[0] === '/feed') void sendFeed(scores, request, response)
  else response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(page)
}).listen(Number(process.env.PORT), '127.0.0.1')
