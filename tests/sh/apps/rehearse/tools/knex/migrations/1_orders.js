exports.up = async (db) => {
  await db.schema.alterTable('orders', (table) => {
    table.bigInteger('total').alter();
    table.dropColumn('note');
  });
  await db('orders').where('id', '<', 11).update({total: 0});
};
exports.down = async () => {};
