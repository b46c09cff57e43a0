/** Runs the action after all earlier actions have settled. */
export type InOrder = <Result>(action: () => Promise<Result>) => Promise<Result>

export function inOrder(): InOrder {
  let last: Promise<unknown> = Promise.resolve()
  return (action) => {
    const result = last.then(action)
    last = result.catch(() => {})
    return result
  }
}
