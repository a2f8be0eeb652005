// Accepts files that are dropped anywhere on the page.

import { useEffect, useState } from 'react';

/** Calls `take` with dropped files. Returns whether files are being dragged over the page. */
export function useDrop(take: (files: File[]) => void): boolean {
  const [over, setOver] = useState(false);
  useEffect(() => {
    const hasFiles = (event: DragEvent) => event.dataTransfer?.types.includes('Files') ?? false;
    const enter = (event: DragEvent) => {
      if (!hasFiles(event)) return;
      event.preventDefault();
      setOver(true);
    };
    const leave = (event: DragEvent) => {
      if (!event.relatedTarget) setOver(false);
    };
    const drop = (event: DragEvent) => {
      if (!hasFiles(event)) return;
      event.preventDefault();
      setOver(false);
      const list = [...(event.dataTransfer?.files ?? [])];
      if (list.length) take(list);
    };
    addEventListener('dragover', enter);
    addEventListener('dragleave', leave);
    addEventListener('drop', drop);
    return () => {
      removeEventListener('dragover', enter);
      removeEventListener('dragleave', leave);
      removeEventListener('drop', drop);
    };
    // eslint-disable-next-line react-hooks/exhaustive-deps -- `take` only sets state, so the first one stays valid
  }, []);
  return over;
}
