class IndexTotal < ActiveRecord::Migration[6.1]
  disable_ddl_transaction!

  def change
    add_index :orders, :total, algorithm: :concurrently
  end
end
