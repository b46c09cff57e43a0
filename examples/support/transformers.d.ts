// The semantic-search example's library is too large to install for a type check.
declare module '@huggingface/transformers' {
  export function pipeline(
    task: 'feature-extraction',
    model: string,
    options: { dtype: string },
  ): Promise<
    (texts: string[], options: { pooling: 'mean'; normalize: boolean }) => Promise<Iterable<{ data: Float32Array }>>
  >
}
