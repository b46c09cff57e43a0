// A process that shares a log from a container, or as another user. It appends each message of its parent, and answers with the offset.

import { Walrus } from 'walrus-log'

const [directory, user] = process.argv.slice(2)
process.on('disconnect', () => process.exit(1))
if (user !== undefined) {
  const [uid, gid] = user.split(':').map(Number)
  process.setgroups?.([])
  process.setgid?.(gid)
  process.setuid?.(uid)
  process.umask(0o002)
}
try {
  const topic = await (await Walrus.open(directory, { shared: true })).topic('t', { codec: 'json' })
  process.on('message', async (value) => process.send?.((await topic.append(value)).offset))
  process.send?.('open')
} catch (error) {
  process.send?.(String(error))
}
