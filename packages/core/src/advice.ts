// Builds the `walrus` commands that messages advise, so that they work as printed. A word in capitals is for the reader to fill in.

import path from 'node:path'

/** Quotes the text as one word of a shell. Double quotes also work on Windows, and within the single quotes around a command. */
export const shellWord = (text: string): string =>
  /^[\w./:@+-]+$/.test(text) ? text : `"${text.replace(/["$`]|\\(?=["$`\\]|$)/g, '\\$&')}"`

/** The flags that select the log in a namespace's directory. */
export function logFlags(directory: string): string {
  const namespace = path.basename(directory)
  return `--dir ${shellWord(path.dirname(directory))}${namespace === 'default' ? '' : ` --namespace ${namespace}`}`
}

/** The command that checks the topic to which a folder belongs. That may be the topic's own folder, or a partition's. */
export function verifyCommand(folder: string, of: 'topic' | 'partition', repair?: 'skip'): string {
  // A node keeps its metadata in the folder `raft`, which has no partitions.
  const topic = of === 'partition' && /^\d+$/.test(path.basename(folder)) ? path.dirname(folder) : folder
  const flags = `${repair ? `--repair ${repair} ` : ''}${logFlags(path.dirname(topic))}`
  return `walrus verify ${path.basename(topic)} ${flags}`
}

/** The command that trims one partition of a cluster, given its key, such as `orders/3` or `orders~1/3`, or its folder. */
export function trimCommand(partition: string, before: number): string {
  const [, topic = 'TOPIC', index = 'N'] = /([^/\\~]+)(?:~\d+)?[/\\](\d+)$/.exec(partition) ?? []
  return `walrus trim ${topic} --partition ${index} --before ${before} --cluster HOST:PORT`
}
