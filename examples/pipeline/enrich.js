/** @type {import('walrus-log').Topic} */
let rows

/** @param {import('walrus-log').StartContext} context */
export async function onStart({ walrus }) {
  rows = await walrus.topic('rows')
}

/** @type {import('walrus-log').Transform<{ id: number, url: string, agent: string }>} */
export default ({ value: { id, url, agent } }, tx) => {
  const { host, pathname } = new URL(url)
  const browser = ['Firefox', 'Edg', 'Chrome', 'Safari'].find((name) => agent.includes(`${name}/`)) ?? 'other'
  tx.append(rows, { id, host, path: pathname, browser })
}
