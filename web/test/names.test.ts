// Which part of a long name gives way in a narrow column.

import { expect, test } from 'vitest';
import { sharedStart } from '../src/ui/name';

test.each([
  ['app.js:(anonymous:L#12:C#3)', 'app.js:(anonymous:L#15:C#3)', 'app.js:(anonymous:L#'],
  ['OrderService.findByName', 'OrderService.findByNumber', 'OrderService.findBy'],
  ['main.handleSearch', 'main.handleSearch.func1', 'main.handle'],
  ['größen.prüfe_länge', 'größen.prüfe_lücke', 'größen.prüfe_'],
  ['main.list', 'main.quote', ''],
  ['OrderService.find', 'CartService.find', ''],
  ['OrderService.find', 'OrderService.find', ''],
  ['', 'main.list', ''],
])('%s beside %s can lose "%s"', (name, other, wanted) => expect(sharedStart(name, [name, other])).toBe(wanted));
