// A stage's module whose call never ends. Each call is first noted in the topic `frames.calls`.

/** @type {import('walrus-log').Topic<unknown>} */
let calls

/** @param {import('walrus-log').StartContext} context */
export async function onStart({ walrus }) {
  calls = await walrus.topic('frames.calls')
}

export default async function hang() {
  await calls.append('called')
  await new Promise(() => {})
}
