let output

export async function onStart({ walrus }) {
  output = await walrus.topic('output')
}

export default ({ value }, tx) => void tx.append(output, value + 1)
