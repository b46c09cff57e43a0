export const space: string = ' '
